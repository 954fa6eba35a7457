/** The environment variables for tests. Tests start thousands of OS processes, so startup time matters. */
import { PLATFORMS } from '../kv/node/modes/surroundings.ts';

const CERTIFICATES = 'NODE_EXTRA_CA_CERTS';
const SAVED_CERTIFICATES = `TESTS_${CERTIFICATES}`;

/**
 * Returns the environment variables for test processes. `cache` is the directory for the compile cache of Node.js 22
 * and later.
 */
export function forTests(cache: string): NodeJS.ProcessEnv {
  // With this variable, Node.js 20 loads all root certificates at startup, which more than doubles its startup time.
  const { [CERTIFICATES]: certificates, ...rest } = process.env;
  return {
    [SAVED_CERTIFICATES]: certificates,
    // The compile cache makes coverage less precise.
    NODE_COMPILE_CACHE: rest['NODE_V8_COVERAGE'] === undefined ? cache : undefined,
    // Idle BEAM schedulers would otherwise busy-wait on cores that other tests need.
    ERL_AFLAGS: '+sbwt none +sbwtdcpu none +sbwtdio none',
    ...rest,
    // On a CI runner in a container or a pod, a start without a mode would be refused.
    NODE_ENV: 'test',
    ...Object.fromEntries(Object.keys(PLATFORMS).map((variable) => [variable, undefined])),
  };
}

/** Restores the extra certificates for npm, which is the only command that connects to other machines. */
export function forNpm(): NodeJS.ProcessEnv {
  return { [CERTIFICATES]: process.env[SAVED_CERTIFICATES], ...process.env };
}
