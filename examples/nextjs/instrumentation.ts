/** Next.js calls `register` once when a server starts. It also does so in its edge runtime, which has no node. */
export async function register(): Promise<void> {
  if (process.env['NEXT_RUNTIME'] !== 'nodejs') return;
  const { cron, startQuorate } = await import('quorate');
  await startQuorate();
  cron('report', '* * * * * *', ({ tick }) => console.log(`report at ${tick}`));
}
