/**
 * Starts the Chromium that `QUORATE_CHROMIUM` names, or one on the PATH. Without Chromium, browser tests are skipped,
 * except with `CI=true`, where they fail.
 */
import { accessSync, constants, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import type { TestContext } from 'node:test';
import { chromium, type BrowserContext, type BrowserContextOptions } from 'playwright-core';

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];
/** These flags turn off the GPU, the first-run setup and Chromium's own network traffic. */
const ARGS = [
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

function findChromium(): string | undefined {
  const given = process.env['QUORATE_CHROMIUM'];
  if (given !== undefined && given !== '') return given;
  const directories = (process.env['PATH'] ?? '').split(delimiter);
  return directories.flatMap((directory) => NAMES.map((name) => join(directory, name))).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** The `skip` option of a test that needs Chromium. */
export function skipWithoutChromium(): string | false {
  if (findChromium() !== undefined || process.env['CI'] === 'true') return false;
  return 'there is no `chromium` on the path, and QUORATE_CHROMIUM names none (with CI=true this is a failure)';
}

/** Starts a browser with a temporary profile. Both are removed after the test. */
export async function startBrowser(test: TestContext, options: BrowserContextOptions = {}): Promise<BrowserContext> {
  const executablePath = findChromium();
  if (executablePath === undefined) throw new Error('there is no `chromium` on the path');
  const directory = mkdtempSync(join(tmpdir(), 'quorate-browser-'));
  const context = await chromium.launchPersistentContext(directory, {
    executablePath,
    headless: true,
    args: ARGS,
    timeout: 120_000,
    ...options,
  });
  test.after(async () => {
    await context.close();
    rmSync(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 100 });
  });
  context.setDefaultTimeout(60_000);
  return context;
}
