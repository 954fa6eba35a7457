/**
 * Creates TLS certificates with `openssl`: a CA, a certificate for localhost and 127.0.0.1, one for another host, and
 * one signed by an untrusted CA. Without `openssl`, the tests are skipped, except with `CI=true`, where they fail.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { TlsOptions } from '../../runtime/index.ts';

type Pems = TlsOptions & Readonly<Record<'cert' | 'key' | 'ca', string>>;

export interface Certificates {
  readonly directory: string;
  /** A valid certificate for this host, as PEM text. */
  readonly node: Pems;
  /** The same certificate, as file paths. */
  readonly nodePaths: Pems;
  /** A certificate that the CA signed for a different host. */
  readonly wrongHost: Pems;
  /** Options that trust the CA but present a certificate signed by another CA. */
  readonly untrusted: Pems;
}

/** The `skip` option of a test that needs `openssl`. */
export function skipWithoutOpenssl(): string | false {
  if (spawnSync('openssl', ['version']).error === undefined || process.env['CI'] === 'true') return false;
  return 'there is no `openssl` on the path (with CI=true this is a failure)';
}

export function makeCertificates(t: TestContext): Certificates {
  const directory = mkdtempSync(join(tmpdir(), 'certificates-'));
  t.after(() => rmSync(directory, { recursive: true }));
  makeCa(directory, 'authority');
  makeCa(directory, 'stranger-authority');
  makeCertificate(directory, 'node', 'authority', 'DNS:localhost,IP:127.0.0.1');
  makeCertificate(directory, 'elsewhere', 'authority', 'DNS:elsewhere.example');
  makeCertificate(directory, 'stranger', 'stranger-authority', 'DNS:localhost,IP:127.0.0.1');
  const pathsOf = (name: string): Pems => ({
    cert: join(directory, `${name}.pem`),
    key: join(directory, `${name}.key`),
    ca: join(directory, 'authority.pem'),
  });
  const textOf = (name: string): Pems => {
    const { cert, key, ca } = pathsOf(name);
    return { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8'), ca: readFileSync(ca, 'utf8') };
  };
  return {
    directory,
    node: textOf('node'),
    nodePaths: pathsOf('node'),
    wrongHost: textOf('elsewhere'),
    untrusted: textOf('stranger'),
  };
}

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];

function makeCa(directory: string, name: string): void {
  const files = ['-keyout', `${name}.key`, '-out', `${name}.pem`];
  openssl(directory, ['req', '-x509', ...NEW_KEY, ...files, '-days', '3650', '-subj', `/CN=${name}`]);
}

/** Writes `name.pem` and `name.key`. */
export function makeCertificate(
  directory: string,
  name: string,
  issuer: string,
  hosts: string,
  { days = 3650, usage = 'serverAuth,clientAuth', more = '' }: { days?: number; usage?: string; more?: string } = {},
): void {
  writeFileSync(join(directory, `${name}.ext`), `subjectAltName=${hosts}\nextendedKeyUsage=${usage}\n${more}`);
  openssl(directory, ['req', ...NEW_KEY, '-keyout', `${name}.key`, '-out', `${name}.csr`, '-subj', `/CN=${name}`]);
  const signer = ['-CA', `${issuer}.pem`, '-CAkey', `${issuer}.key`, '-CAcreateserial'];
  const files = ['-in', `${name}.csr`, '-out', `${name}.pem`, '-extfile', `${name}.ext`];
  openssl(directory, ['x509', '-req', ...files, ...signer, '-days', String(days)]);
}

/** Returns the certificate of the CA `name`, cross-signed by the CA `by`, as PEM text. It outlasts the original. */
export function crossSigned(directory: string, name: string, by: string): string {
  const signer = ['-CA', `${by}.pem`, '-CAkey', `${by}.key`];
  openssl(directory, ['x509', '-in', `${name}.pem`, ...signer, '-days', '4000', '-out', 'cross.pem']);
  return readFileSync(join(directory, 'cross.pem'), 'utf8');
}

function openssl(cwd: string, args: readonly string[]): void {
  execFileSync('openssl', args, { cwd, stdio: 'pipe' });
}
