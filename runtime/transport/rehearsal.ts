/** Whether certificates work is for OpenSSL to say: which chain it builds, and what it asks of each link. */
import { once } from 'node:events';
import { Duplex, PassThrough } from 'node:stream';
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { messageOf } from '../errors.ts';

/** Why a node is not trusted in each of its roles, in OpenSSL's word; null: it is. */
export type Distrust = Readonly<Record<'server' | 'client', string | null>>;

/** A handshake in memory between two nodes that both have this context. Hosts are not compared. */
export async function rehearse(context: SecureContextOptions): Promise<Distrust> {
  const [there, back] = [new PassThrough(), new PassThrough()];
  const lenient = { ...context, rejectUnauthorized: false };
  const server = createServer({ ...lenient, requestCert: true });
  const socket = Duplex.from({ readable: back, writable: there });
  const dialled = connect({ ...lenient, socket, checkServerIdentity: () => undefined });
  try {
    const accepting = new Promise<TLSSocket>((resolve, reject) => {
      dialled.on('error', reject);
      server.on('tlsClientError', reject).on('secureConnection', (secure) => resolve(secure.on('error', reject)));
      server.emit('connection', Duplex.from({ readable: there, writable: back }));
    });
    const [accepted] = await Promise.all([accepting, once(dialled, 'secureConnect')]);
    return { server: distrustOf(dialled), client: distrustOf(accepted) };
  } catch (error) {
    return { server: messageOf(error), client: messageOf(error) };
  } finally {
    dialled.destroy();
  }
}

function distrustOf({ authorized, authorizationError }: TLSSocket): string | null {
  return authorized ? null : String(authorizationError);
}

const MISSING = '; cert or ca lacks an authority';
const HINTS: Readonly<Record<string, string>> = {
  INVALID_PURPOSE: '; it has to be for serverAuth and clientAuth',
  UNABLE_TO_GET_ISSUER_CERT: '; ca needs the root too',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: MISSING,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: MISSING,
  SELF_SIGNED_CERT_IN_CHAIN: '; its root is not in ca',
};

export function explainDistrust(code: string, which = 'its certificate'): string {
  return `${which} is not one that our ca vouches for (${code})${HINTS[code] ?? ''}`;
}
