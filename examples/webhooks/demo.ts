/** Sends the events of three tenants to the mock receiver, and erases the tenants afterward. */
import { endpoints, eraseTenant, publish, register } from './endpoints.ts';

export async function runDemo(receiver: string): Promise<void> {
  await register('demo-large', 'orders', `${receiver}/large/orders`);
  await register('demo-small', 'orders', `${receiver}/small/busy`);
  await register('demo-former', 'orders', `${receiver}/former/gone`);

  const order = (number: number) => ({ id: `order-${number}`, data: { number } });
  await Promise.all(Array.from({ length: 200 }, (_, i) => publish('demo-large', order(i + 1))));
  await publish('demo-small', order(1));
  await publish('demo-former', order(1));

  for await (const { problem } of endpoints.watch('demo-former/orders')) {
    if (problem === null) continue;
    console.log(`The event of the former tenant is parked. ${problem}`);
    break;
  }
  for await (const { delivered } of endpoints.watch('demo-small/orders')) if (delivered > 0) break;
  console.log('The small tenant has its event, although the large tenant still has a backlog.');

  for (const tenant of ['demo-large', 'demo-small', 'demo-former']) await eraseTenant(tenant);
  console.log('The tenants are erased, and so is the backlog.');
}
