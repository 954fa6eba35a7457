/** Tests start thousands of programs: what each start can be spared. */

const CERTIFICATES = 'NODE_EXTRA_CA_CERTS';
const SET_ASIDE = `TESTS_${CERTIFICATES}`;

/** `cache`: a folder for compiled code, which Node keeps since 22. */
export function forTests(cache: string): NodeJS.ProcessEnv {
  // with these Node 20 reads all certificates that it knows, which takes longer than the rest of its start
  const { [CERTIFICATES]: certificates, ...rest } = process.env;
  return {
    [SET_ASIDE]: certificates,
    // coverage would be less exact
    NODE_COMPILE_CACHE: rest['NODE_V8_COVERAGE'] === undefined ? cache : undefined,
    // idle schedulers would spin, on cores that others need
    ERL_AFLAGS: '+sbwt none +sbwtdcpu none +sbwtdio none',
    ...rest,
    // On a CI runner in a pod, local mode would be refused.
    KUBERNETES_SERVICE_HOST: undefined,
  };
}

/** Only npm leaves the machine, and may need the certificates for that. */
export function forNpm(): NodeJS.ProcessEnv {
  return { [CERTIFICATES]: process.env[SET_ASIDE], ...process.env };
}
