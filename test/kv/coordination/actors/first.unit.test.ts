import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Actor, actors } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/testing/index.ts';

class Cart extends Actor {
  state = { items: [] as string[] };

  add(item: string) {
    this.after('abandon', 20_000, 'clear');
    return this.state.items.push(item);
  }

  clear() {
    this.destroy();
  }
}
const carts = actors('cart', Cart);
test('thin', () =>
  simulate({ seeds: 3 }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    assert.equal(await n1.run(() => carts.get('anna').add('tea')), 1);
    assert.equal(await n2.run(() => carts.get('anna').add('tea')), 2);
    const pid = await n3.run(() => carts.pid('anna'));
    const owner = cluster.node(pid.node.split('@')[0]!);
    cluster.crash(owner);
    const other = owner === n1 ? n2 : n1;
    assert.equal(await other.run(() => carts.get('anna').add('tea')), 3);
    assert.deepEqual(await other.run(() => carts.keys()), ['anna']);
    await cluster.advance(21_000);
    assert.deepEqual(await other.run(() => carts.keys()), []);
    await cluster.stop(other);
  }));
