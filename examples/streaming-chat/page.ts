/** The web page of the streaming chat. `?chat=travel` selects another chat. */
export const PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Streaming chat</title>
<style>
  body { max-width: 36rem; margin: 2rem auto; padding: 0 1rem; font: 1rem/1.6 system-ui; overflow-wrap: anywhere }
  form { display: flex; gap: 0.5rem }
  input, button { min-width: 0; font: inherit }
  h2 { margin-bottom: 0; font-size: 1rem }
  article p { margin: 0; white-space: pre-wrap }
</style>
<h1>Streaming chat</h1>
<div role="log"></div>
<p role="alert"></p>
<form>
  <input name="text" aria-label="Question" placeholder="Count to 200" maxlength="500" style="flex: 1" autocomplete="off" required>
  <button name="ask">Ask</button>
  <button name="stop" type="button" disabled>Stop</button>
</form>
<script type="module">
  const chat = new URLSearchParams(location.search).get('chat') ?? 'demo';
  const [log, problem, form] = document.querySelectorAll('[role=log], [role=alert], form');
  const { text, ask, stop } = form.elements;
  const ENDINGS = { done: '', stopped: 'The answer was stopped.', failed: 'The model has failed.' };
  let turn = 0;

  // A page that loads gets the whole log. When the connection breaks, EventSource continues behind its last event.
  const events = new EventSource('/events?' + new URLSearchParams({ chat }));
  events.addEventListener('reset', () => {
    turn = 0;
    log.replaceChildren();
  });
  events.onmessage = ({ data }) => {
    const event = JSON.parse(data);
    if (event.turn !== turn) log.insertAdjacentHTML('beforeend', '<article><h2></h2><p></p><small></small></article>');
    turn = event.turn;
    const [question, answer, ending] = log.lastChild.children;
    // append() inserts a string as text, never as HTML.
    if (event.type === 'question') question.append(event.text);
    else if (event.type === 'token') answer.append(event.text);
    else ending.append(ENDINGS[event.ending]);
    stop.disabled = event.type === 'end';
    ask.disabled = !stop.disabled;
  };

  async function post(path, fields) {
    const answer = fetch(path + '?' + new URLSearchParams({ chat, ...fields }), { method: 'POST' });
    problem.textContent = await answer.then((response) => response.text()).catch(() => 'The server is not reachable.');
    return problem.textContent === '';
  }

  stop.onclick = () => post('/stop', { turn });
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (await post('/ask', { text: text.value })) form.reset();
  };
</script>
`;
