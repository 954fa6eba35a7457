/**
 * A shopping cart as a durable actor. Three nodes each add an item to the same cart, and one of them checks out. The
 * items and the timer are stored, so they survive the loss of the node that runs the cart.
 */
import { Actor, actors } from 'quorate';
import { onThreeNodes } from '../three-nodes.ts';

class Cart extends Actor {
  state = { items: [] as string[] };

  add(item: string): number {
    // A timer of the same name is replaced, so the cart is cleared an hour after the last change.
    this.after('abandon', 3_600_000, 'clear');
    return this.state.items.push(item);
  }

  checkOut(): string[] {
    if (this.state.items.length === 0) throw new Error('the cart is empty');
    this.clear();
    return this.state.items;
  }

  clear(): void {
    this.destroy();
  }
}

const carts = actors('cart', Cart);

await onThreeNodes(import.meta.url, async (_quorate, number) => {
  const cart = carts.get('anna');
  const count = await cart.add(['bread', 'milk', 'tea'][number - 1] as string);
  if (count < 3) return;
  console.log(`anna buys ${(await cart.checkOut()).sort().join(', ')}`);
  await cart.checkOut().catch((error: Error) => console.log(`a second checkout fails: ${error.message}`));
});
