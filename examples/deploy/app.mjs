// One instance of a service. Everything that differs between machines comes from the environment.
import { Paxtor, startQuorate } from 'quorate';

const quorate = await startQuorate({ health: { port: Number(process.env.HEALTH_PORT ?? 8080) } });

// without it the node is killed, and the others find out after seconds
for (const signal of ['SIGTERM', 'SIGINT']) {
  process.once(signal, async () => {
    await quorate.stop();
    process.exit(0);
  });
}

await quorate.ready();
await Paxtor.withLock('greeting', () => console.log(`${quorate.node.name} is ready`));
