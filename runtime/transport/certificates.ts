/** Loads and validates a node's TLS certificates and CAs, and reloads them when they are renewed. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile, stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import { connect, createSecureContext, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { realEnv, repeat, type TimerHandle } from '../env.ts';
import { messageOf, runtimeError } from '../errors.ts';
import { certificateHint, type NodeReportFields } from '../log-messages.ts';
import type { EventOf } from '../log-table.ts';
import { showPath } from '../show-path.ts';

/**
 * Mutual TLS for the connections between nodes. Each of `cert`, `key` and `ca` is either PEM data, as a string or
 * bytes, or the path of a PEM file. Files are reloaded every 5 seconds, and renewed certificates apply to new
 * connections.
 *
 * Starting a node rejects with `bad_certificate` if a file is unreadable, the PEM data is invalid or the key does not
 * match the certificate.
 */
export interface TlsOptions {
  /** The node's certificate, followed by any intermediate certificates. It must allow serverAuth and clientAuth. */
  readonly cert: string | Uint8Array;
  /** The private key of `cert`. */
  readonly key: string | Uint8Array;
  /** The CA certificates that peers are verified against. The system's CAs are not trusted. */
  readonly ca: string | Uint8Array;
  /** The passphrase of `key`, if the key is encrypted. */
  readonly passphrase?: string;
  /** Whether the certificate of a dialed node must match the host name or IP address that was dialed. Default true. */
  readonly verifyHost?: boolean;
}

const PARTS = ['cert', 'key', 'ca'] as const;
type Part = (typeof PARTS)[number];

/** The TLS options with all PEM data loaded. `files` has the paths to reload. */
export type Pems = TlsOptions & Readonly<Record<Part, string>> & { readonly files: Partial<Record<Part, string>> };

type CertificateEvent = EventOf<Pick<NodeReportFields, 'tls_unreadable' | 'tls_expires' | 'tls_expired'>>;
export type Report = (event: CertificateEvent) => void;

const PEM = '-----BEGIN ';
/** Matches each certificate up to the start of the next PEM block, so that truncated certificates are found too. */
const CERTIFICATES = /(?<=^\uFEFF?)-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE(?! REQUEST)(?:(?!-----BEGIN )[^])*/gm;
const RELOAD_MS = 5000;
const WEEK_MS = 7 * 24 * 3600 * 1000;

/** Loads the options. Rejects with `bad_certificate` for an unreadable file, invalid PEM data or a mismatched key. */
export async function readPems(options: TlsOptions): Promise<Pems> {
  const files: Pems['files'] = {};
  for (const part of PARTS) {
    const path = options[part];
    if (typeof path !== 'string' || path.includes(PEM)) continue;
    // Only regular files are reloaded, because a pipe can be read only once.
    if ((await stat(path).catch(() => null))?.isFile() === true) files[part] = resolve(path);
  }
  return usable({ ...options, ...(await readParts(options)), files });
}

async function readParts({ cert, key, ca }: TlsOptions): Promise<Record<Part, string>> {
  return { cert: await readPem('cert', cert), key: await readPem('key', key), ca: await readPem('ca', ca) };
}

async function readPem(option: Part, given: string | Uint8Array): Promise<string> {
  const value = given instanceof Uint8Array ? new TextDecoder().decode(given) : given;
  const shown = showPath(String(value));
  const refuse = ({ code }: NodeJS.ErrnoException): never => {
    throw runtimeError('pem_unreadable', { option, source: shown, errno: String(code) });
  };
  const text = typeof value === 'string' && value.includes(PEM) ? value : await readFile(value, 'utf8').catch(refuse);
  // Node.js treats an empty `ca` as absent, and would then trust the public CAs.
  const wanted = option === 'key' ? 'PRIVATE KEY' : 'CERTIFICATE';
  if (text.includes(`${wanted}-----`)) return text;
  throw runtimeError('pem_missing', { option, source: shown, expected: wanted });
}

export function contextOf({ cert, key, ca, passphrase }: Pems): SecureContextOptions {
  return { cert, key, ca, minVersion: 'TLSv1.2', ...(passphrase === undefined ? {} : { passphrase }) };
}

/**
 * Validates the PEM data. Node.js alone accepts a key of the wrong type, and silently skips CAs that it cannot parse.
 */
function usable(pems: Pems): Pems {
  const { cert, key, passphrase } = pems;
  let what = 'tls.cert and tls.key';
  try {
    createSecureContext(contextOf(pems));
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey({ key, passphrase })))
      throw new Error('the key does not match the certificate');
    for (const part of ['cert', 'ca'] as const) {
      what = `tls.${part}`;
      const indented = pems[part].split('\n').findIndex((line) => /^[ \t]+-----BEGIN CERTIFICATE-/.test(line));
      if (indented >= 0) throw new Error(`the certificate at line ${indented + 1} is indented`);
      certificatesIn(pems[part]);
    }
    return pems;
  } catch (cause) {
    const isEscaped = PARTS.some((part) => pems[part].includes('-----\\n'));
    throw runtimeError(
      isEscaped ? 'pem_escaped_newlines' : 'pem_unusable',
      { option: what, why: messageOf(cause) },
      cause,
    );
  }
}

function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  const nowMs = realEnv.systemTime();
  return nowMs >= Date.parse(validFrom) && nowMs <= Date.parse(validTo);
}

const certificatesIn = (text: string): X509Certificate[] =>
  (text.match(CERTIFICATES) ?? [text]).map((one) => new X509Certificate(one));
const isRoot = (one: X509Certificate): boolean => one.verify(one.publicKey);
const byEnd = (a: X509Certificate, b: X509Certificate): number => Date.parse(a.validTo) - Date.parse(b.validTo);

/**
 * Returns the node's certificate followed by its issuers. If there are several chains, OpenSSL may pick another one.
 */
function chainOf({ cert, ca }: Pems): readonly X509Certificate[] {
  const known = [ca, cert].map((text) => certificatesIn(text).sort(byEnd).reverse());
  const chain = [new X509Certificate(cert)];
  for (const last of chain) {
    if (isRoot(last)) break;
    const isIssuer = (one: X509Certificate): boolean =>
      !chain.includes(one) && last.checkIssued(one) && last.verify(one.publicKey);
    const issuers = known.find((bundle) => bundle.some(isIssuer))?.filter(isIssuer) ?? [];
    const issuer = issuers.find(isValidNow) ?? issuers[0];
    if (issuer !== undefined) chain.push(issuer);
  }
  return chain;
}

const subjectOf = ({ subject }: X509Certificate): string => String(subject).replaceAll('\n', ', ');

/**
 * Rejects a renewed certificate that fails verification because of its dates, or in a role where the previous
 * certificate passes. Other failures are tolerated, because peers may trust a CA that this node does not.
 */
async function assertRenews(previous: Pems, next: Pems): Promise<void> {
  const [before, after] = await Promise.all([trialHandshake(contextOf(previous)), trialHandshake(contextOf(next))]);
  const chain = chainOf(next);
  const dates = chain
    .filter((one) => !isValidNow(one))
    .map(
      (one) =>
        ` ${one === chain[0] ? 'It' : `Its CA ${subjectOf(one)}`} is valid only from ${one.validFrom} to ${one.validTo}.`,
    );
  for (const role of ['server', 'client'] as const) {
    const code = after[role];
    if (code === null || (before[role] !== null && dates.length === 0)) continue;
    throw runtimeError('renewal_rejected', {
      role,
      why: `it is not trusted (${code}).${certificateHint(code)}${dates.join('')}`,
    });
  }
}

function endsSoon({ validFrom, validTo }: X509Certificate): boolean {
  const endMs = Date.parse(validTo);
  return endMs - realEnv.systemTime() <= Math.min(WEEK_MS, (endMs - Date.parse(validFrom)) / 10);
}

/**
 * Returns a warning if the chain expires soon. Open connections outlive their certificates, so an expiry would
 * otherwise go unnoticed until a node reconnects.
 */
function expiryOf(chain: readonly X509Certificate[], { files }: Pems): CertificateEvent | null {
  const [first] = chain.filter(endsSoon).sort(byEnd);
  if (first === undefined) return null;
  return {
    code: Date.parse(first.validTo) > realEnv.systemTime() ? 'tls_expires' : 'tls_expired',
    validTo: first.validTo,
    ca: first === chain[0] ? null : subjectOf(first),
    file: files.cert ?? null,
  };
}

/**
 * Reloads the PEM files periodically until it is canceled. If they are invalid, the previous certificates stay in use.
 */
export function watchPems(first: Pems, onRenewed: (pems: Pems) => void, report: Report): TimerHandle {
  let pems = first;
  let chain = chainOf(first);
  let failure = { why: '', count: 0 };
  let isReading = false;
  let reported: CertificateEvent | null = null;
  const reportExpiry = (): void => {
    const expiry = expiryOf(chain, pems);
    if (expiry !== null && !isDeepStrictEqual(expiry, reported)) report(expiry);
    reported = expiry;
  };
  const reload = async (): Promise<void> => {
    isReading = true;
    try {
      const read = await readParts({ ...pems, ...pems.files });
      if (PARTS.some((part) => read[part] !== pems[part])) {
        const next = usable({ ...pems, ...read });
        if (next.cert !== pems.cert) await assertRenews(pems, next);
        chain = chainOf(next);
        onRenewed((pems = next));
      }
      failure.count = 0;
    } catch (error) {
      const why = messageOf(error);
      if (why !== failure.why) failure = { why, count: 0 };
      // The first failure is not reported, because the files may be in the middle of a renewal.
      if (++failure.count === 2) report({ code: 'tls_unreadable', detail: why });
    }
    isReading = false;
    reportExpiry();
  };
  reportExpiry();
  return repeat(RELOAD_MS, () => void (isReading || reload()));
}

// Certificates are validated with a trial handshake, because only OpenSSL knows which chain it builds and what it
// requires of each certificate.

/** OpenSSL's verification error for each role, or null if the certificate is trusted in that role. */
type VerifyErrors = Readonly<Record<'server' | 'client', string | null>>;

/** Runs an in-memory TLS handshake with this context on both sides. Host names are not verified. */
async function trialHandshake(context: SecureContextOptions): Promise<VerifyErrors> {
  const [toServer, toClient] = [new PassThrough(), new PassThrough()];
  const lenient = { ...context, rejectUnauthorized: false };
  const server = createServer({ ...lenient, requestCert: true });
  const socket = Duplex.from({ readable: toClient, writable: toServer });
  const dialled = connect({ ...lenient, socket, checkServerIdentity: () => undefined });
  try {
    const accepting = new Promise<TLSSocket>((resolve, reject) => {
      dialled.on('error', reject);
      server.on('tlsClientError', reject).on('secureConnection', (secure) => resolve(secure.on('error', reject)));
      server.emit('connection', Duplex.from({ readable: toServer, writable: toClient }));
    });
    const [accepted] = await Promise.all([accepting, once(dialled, 'secureConnect')]);
    return { server: verifyErrorOf(dialled), client: verifyErrorOf(accepted) };
  } catch (error) {
    return { server: messageOf(error), client: messageOf(error) };
  } finally {
    dialled.destroy();
  }
}

function verifyErrorOf({ authorized, authorizationError }: TLSSocket): string | null {
  return authorized ? null : String(authorizationError);
}
