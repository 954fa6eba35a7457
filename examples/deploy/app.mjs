// One instance of a service. Everything that differs between machines comes from the environment.
// On SIGTERM the node shuts down gracefully, and then the application exits.
import { startQuorate, withLock } from 'quorate';

const quorate = await startQuorate({ health: { port: Number(process.env.HEALTH_PORT ?? 8080) } });
await quorate.ready();
await withLock('greeting', () => console.log(`${quorate.node.name} is ready`));
