/**
 * Tests that a reply counts only if it comes from the node that was asked, because references and pids are guessable.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { atom, isTuple, LocalNode, type Pid } from '../../../runtime/index.ts';
import type { Signal } from '../../../runtime/term/signal.ts';
import { freePort } from '../../kit/ports.ts';

const placed = new URL('../../fixtures/placed.js', import.meta.url).href;
const TIMEOUT = { timeoutMs: 20_000 };

let node: LocalNode;
let asked: LocalNode;
let forger: LocalNode;

before(async () => {
  const all = { cookie: 'C', epmd: { port: await freePort() }, logger: false } as const;
  // With worker threads, signals from peers reach the test through another thread.
  node = await LocalNode.start({ ...all, name: 'a@127.0.0.1', threads: 2 });
  asked = await LocalNode.start({ ...all, name: 'b@127.0.0.1', threads: 0 });
  forger = await LocalNode.start({ ...all, name: 'c@127.0.0.1', threads: 0 });
  await Promise.all([asked, forger].map((other) => other.connect(node.name)));
});
after(() => Promise.all([node, asked, forger].map((one) => one.stop())));

/** Sends a raw signal from the node `from`, and resolves once the node under test has processed it. */
function inject(from: LocalNode, signal: (own: Pid) => Signal): Promise<void> {
  return node.run(async (self) => {
    await from.run((remote) => {
      from.scheduler.routeToNode(self.nodeAtom, signal(remote.pid));
      remote.send(self.pid, 'said');
    });
    await self.receive(TIMEOUT);
  });
}

for (const forged of ['an error', 'its own process']) {
  test(`another node cannot answer a spawn request for a local thread with ${forged}`, () =>
    node.run(async (self) => {
      // This module does not finish loading until it gets a message on the channel.
      const channel = new BroadcastChannel(`load ${forged}`);
      const code = `const channel = new BroadcastChannel('load ${forged}');
        channel.postMessage('loading');
        await new Promise((resolve) => (channel.onmessage = resolve));
        channel.close();
        export { waitFor } from '${placed}';`;
      const isLoading = new Promise((resolve) => (channel.onmessage = resolve));
      const ref = self.spawnRequest(`data:text/javascript,${encodeURIComponent(code)}`, 'waitFor', [], { thread: 2 });
      await isLoading;
      const reply = { kind: 'spawnReply', ref, to: self.pid, linked: false, monitored: false } as const;
      await inject(forger, (own) => ({ ...reply, result: forged === 'an error' ? atom('forged') : own }));
      channel.postMessage('go on');
      channel.close();
      const answer = await self.receive(isTuple, TIMEOUT);
      assert.deepEqual([answer[2], (answer[3] as Pid).node], [atom('ok'), node.name]);
    }));
}
