/** The web page of the ticket shop. `?name=anna` selects the customer. */
import { PRICE, SEATS, SHOW } from './shop.ts';

export const PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>Tickets for ${SHOW}</title>
<style>
  body { max-width: 36rem; margin: 2rem auto; padding: 0 1rem; font: 1rem/1.6 system-ui; overflow-wrap: anywhere }
  input, button { min-width: 0; font: inherit }
  #seats { display: grid; grid-template-columns: repeat(6, 1fr); gap: 0.4rem }
  #seats button { height: 3.5rem; padding: 0.2rem; line-height: 1.2 }
  #seats small { display: block; overflow: hidden; text-overflow: ellipsis; white-space: nowrap }
  #seats .sold { border: 0; border-radius: 3px; background: #8a2432; color: white }
</style>
<h1>Tickets for ${SHOW}</h1>
<form><label>Customer <input name="name" maxlength="40" required></label> <button>Switch</button></form>
<p>A seat costs €${PRICE}. If you pay for a seat that is sold, you get a refund.</p>
<div id="seats"></div>
<p role="alert"></p>
<h2>Your activity</h2>
<ul aria-live="polite"></ul>
<script type="module">
  const name = new URLSearchParams(location.search).get('name')?.trim() || 'guest';
  const [input, hall, problem, list] = document.querySelectorAll('input, #seats, [role=alert], ul');
  const element = (tag, textContent) => Object.assign(document.createElement(tag), { textContent });
  input.value = name;

  // The order id is the idempotency key, so the customer pays once even if the request is repeated.
  async function buy(seat) {
    const query = new URLSearchParams({ name, seat, order: crypto.randomUUID() });
    const answer = fetch('/buy?' + query, { method: 'POST' }).then((response) => response.text());
    problem.textContent = await answer.catch(() => 'The shop is not reachable.');
  }

  for (let seat = 1; seat <= ${SEATS}; seat++) {
    const button = hall.appendChild(element('button', seat));
    button.append(' ', element('small', 'free'));
    // The second click of a double-click is not another order.
    button.onclick = ({ detail: clicks }) => clicks < 2 && buy(seat);
  }

  const events = new EventSource('/events?' + new URLSearchParams({ name }));
  events.onmessage = ({ data }) => list.append(element('li', JSON.parse(data)));
  events.addEventListener('seats', ({ data }) => {
    for (const { key: seat, value: owner } of JSON.parse(data)) {
      hall.children[seat - 1].className = 'sold';
      hall.children[seat - 1].lastChild.textContent = owner;
    }
  });
</script>
`;
