/** A NestJS `@Cron` method that runs on one instance per tick. Start this in several terminals. */
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cron, CronExpression, ScheduleModule } from '@nestjs/schedule';
import { OncePerTick, QuorateModule } from 'quorate/nestjs';

class Reports {
  @Cron(CronExpression.EVERY_SECOND)
  @OncePerTick()
  send(): void {
    console.log(`report at ${new Date().toISOString()}`);
  }
}

@Module({ imports: [QuorateModule.forRoot(), ScheduleModule.forRoot()], providers: [Reports] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
app.enableShutdownHooks();
console.log(`process ${process.pid} is running`);
