/** A node-cron task that runs once per tick, however many instances there are. Start this in several terminals. */
import { schedule, setRunCoordinator } from 'node-cron';
import { startQuorate } from 'quorate';
import { runCoordinator } from 'quorate/node-cron';

await startQuorate();
setRunCoordinator(runCoordinator);

schedule('* * * * * *', ({ date }) => console.log(`report at ${date.toISOString()}`), {
  name: 'report',
  distributed: true,
});
console.log(`process ${process.pid} is running`);
