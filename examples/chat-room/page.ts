/** The web page of the chat room. `?room=kitchen` selects another room. */
export const PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Chat</title>
<style>
  body { max-width: 36rem; margin: 2rem auto; padding: 0 1rem; font: 1rem/1.6 system-ui; overflow-wrap: anywhere }
  form { display: flex; gap: 0.5rem }
  input, button { min-width: 0; font: inherit }
</style>
<h1></h1>
<ul aria-live="polite"></ul>
<form>
  <input name="name" aria-label="Name" placeholder="Name" size="8" required>
  <input name="text" aria-label="Message" placeholder="Message" style="flex: 1" autocomplete="off" required>
  <button>Send</button>
</form>
<script type="module">
  const room = new URLSearchParams(location.search).get('room') ?? 'lobby';
  const [heading, list, form] = document.querySelectorAll('h1, ul, form');
  const item = ({ name, text }) => Object.assign(document.createElement('li'), { textContent: name + ': ' + text });
  heading.textContent = room;

  // Every event has all messages, so the page misses nothing when it reconnects.
  new EventSource('/events?' + new URLSearchParams({ room })).onmessage = ({ data }) =>
    list.replaceChildren(...JSON.parse(data).map(item));

  form.onsubmit = async (event) => {
    event.preventDefault();
    await fetch('/say?' + new URLSearchParams([['room', room], ...new FormData(form)]), { method: 'POST' });
    form.elements.text.value = '';
  };
</script>
`;
