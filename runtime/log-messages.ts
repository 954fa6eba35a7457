/**
 * The level and text of every log line of the runtime, by code. Fields are plain data that survive `JSON.stringify`.
 * This module must not import the rest of the runtime, because warnings are emitted while that is still loading.
 */
import { error, info, warn, type LogTable } from './log-table.ts';

/** `peer` is the name that the other side gave, or its address if it gave none. */
export interface Peer {
  readonly peer: string;
  readonly remote: string;
}

interface Crash {
  readonly process: string;
  readonly initialCall: string;
  readonly reason: string;
  /** Only a server has a last message and a state. */
  readonly lastMessage?: string;
  readonly state?: string;
  readonly mailboxSize: number;
  readonly mailbox: readonly string[];
  readonly links: readonly string[];
  readonly monitors: readonly string[];
  readonly monitoredBy: readonly string[];
  readonly stack: readonly string[];
}

interface Child {
  readonly supervisor: string;
  readonly child: string;
  readonly reason: string;
}

interface Expiry {
  readonly validTo: string;
  /** The subject of the CA that expires, or null if it is the node's own certificate. */
  readonly ca: string | null;
  readonly file: string | null;
}

/** Why a handshake failed or a connection was closed. These codes also appear in the node's `refused` event. */
export interface ConnectionFields {
  bad_address: { detail: string };
  bad_cookie: { rejectedBy: 'us' | 'peer' };
  bad_frame: { detail: string };
  bad_handshake: { expected: 'name' | 'status' | 'challenge' | 'proof' | 'no message' };
  /** `actual` is null if the peer's name is not a valid node name. */
  bad_name: { actual: string | null };
  internal_error: { stack: string };
  missing_flags: { flags: readonly string[] };
  name_twice: { otherRemote: string };
  no_proof: { count: number };
  not_allowed: { cause: 'own_name' | 'no_name' };
  other_version: object;
  reflected_challenge: object;
  refused_by_peer: object;
  reserved_name: object;
  tls_bad_certificate: { verifyError: string };
  tls_failed: { detail: string };
  tls_no_certificate: object;
  /** `alert` is null if the peer closed the connection without a TLS alert. */
  tls_refused: { alert: string | null };
  tls_unexpected: object;
  tls_wrong_host: object;
}

/** What is published on `distChannel` about the node itself. */
export interface NodeReportFields {
  epmd_name_refused: { epmd: string };
  epmd_name_taken: { epmd: string };
  epmd_unreachable: { epmd: string };
  listening_on_loopback: { listenHost: string };
  network_restart_failed: { detail: string };
  signal_failed: { stack: string };
  thread_ended: { thread: number; detail: string };
  thread_restart_failed: { thread: number; detail: string };
  thread_stuck: { timeoutMs: number };
  tls_expired: Expiry;
  tls_expires: Expiry;
  tls_unreadable: { detail: string };
}

type ConnectionLogFields = { [Code in keyof ConnectionFields]: ConnectionFields[Code] & Peer };

export interface RuntimeLogFields extends ConnectionLogFields, NodeReportFields {
  process_crashed: Crash;
  child_exited: Child;
  child_shutdown_failed: Child;
  child_start_failed: Child;
  child_stopped: Child;
  restart_limit_reached: Child;
  trace_in: { process: string; term: string };
  trace_out: { process: string; term: string; to: string; state: string };
  trace_state: { process: string; state: string };
  event_loop_blocked: { thread: number; durationMs: number; blockedBy: string | null };
  event_loop_resumed: { thread: number; durationMs: number };
  exit_listener_failed: { detail: string };
  copies: { places: readonly string[]; remedy: string };
  logger_failed: { detail: string; line: string };
  report_lost: { channel: string; detail: string };
  slow_start: { node: string; thread: number; elapsedMs: number; modules: readonly string[] };
}

const at = ({ peer, remote }: Peer): string => (peer === remote ? remote : `${peer} at ${remote}`);

function crashText(crash: Crash): string {
  const { mailbox, mailboxSize } = crash;
  const more = mailboxSize > mailbox.length ? ['...'] : [];
  const details = Object.entries({
    'last message': crash.lastMessage ?? '',
    state: crash.state ?? '',
    [`mailbox (${mailboxSize})`]: [...mailbox, ...more].join(', '),
    'linked to': crash.links.join(', '),
    monitoring: crash.monitors.join(', '),
    'monitored by': crash.monitoredBy.join(', '),
  }).flatMap(([label, value]) => (value === '' ? [] : `${label}: ${value}`));
  const headline = `Process ${crash.process} (${crash.initialCall}) crashed: ${crash.reason}`;
  return [headline, ...details, ...crash.stack].join('\n    ');
}

function expiryText({ validTo, ca, file }: Expiry, verb: string, effect = ''): string {
  if (ca !== null)
    return `The CA certificate ${ca} ${verb} on ${validTo}.${effect} Renew it in tls.cert or tls.ca on all nodes.`;
  const remedy = file === null ? 'Restart the node with a new certificate.' : `Renew ${file}.`;
  return `The certificate of this node ${verb} on ${validTo}.${effect} ${remedy}`;
}

const MISSING_CA = 'tls.cert or tls.ca lacks a CA certificate.';
const CERTIFICATE_HINTS: Readonly<Record<string, string>> = {
  INVALID_PURPOSE: 'The certificate must allow both serverAuth and clientAuth.',
  UNABLE_TO_GET_ISSUER_CERT: 'tls.ca must also contain the root certificate.',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: MISSING_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: MISSING_CA,
  SELF_SIGNED_CERT_IN_CHAIN: 'Its root certificate is not in tls.ca.',
};

/** The remedy for one of OpenSSL's verification errors, with a leading space, or an empty string. */
export function certificateHint(verifyError: string): string {
  return Object.hasOwn(CERTIFICATE_HINTS, verifyError) ? ` ${CERTIFICATE_HINTS[verifyError]}` : '';
}

export const RUNTIME_LOG: LogTable<RuntimeLogFields> = {
  process_crashed: error(crashText),
  child_exited: warn((f) => `Child ${f.child} of supervisor ${f.supervisor} exited: ${f.reason}`),
  child_shutdown_failed: warn(
    (f) => `Child ${f.child} of supervisor ${f.supervisor} did not shut down cleanly: ${f.reason}`,
  ),
  child_start_failed: warn((f) => `Child ${f.child} of supervisor ${f.supervisor} failed to start: ${f.reason}`),
  child_stopped: info((f) => `Child ${f.child} of supervisor ${f.supervisor} shut down: ${f.reason}`),
  restart_limit_reached: warn(
    (f) => `Supervisor ${f.supervisor} is shutting down after a failure of child ${f.child}: ${f.reason}`,
  ),
  trace_in: info((f) => `${f.process} received ${f.term}`),
  trace_out: info((f) => `${f.process} sent ${f.term} to ${f.to}, new state ${f.state}`),
  trace_state: info((f) => `${f.process} has new state ${f.state}`),

  event_loop_blocked: warn(
    (f) =>
      `The event loop of thread ${f.thread} has been blocked for ${f.durationMs} ms${f.blockedBy === null ? '' : ` by ${f.blockedBy}`}. Move CPU-bound work to offload().`,
  ),
  event_loop_resumed: warn((f) => `The event loop of thread ${f.thread} resumed after ${f.durationMs} ms.`),
  exit_listener_failed: error((f) => `An exit listener of a worker thread threw ${f.detail}`),
  thread_ended: error((f) => `Thread ${f.thread} ended, and all its processes exited: ${f.detail}`),
  thread_restart_failed: error((f) => `Cannot restart thread ${f.thread} (${f.detail}). The node keeps retrying.`),
  thread_stuck: warn(
    (f) =>
      `A thread did not end within ${f.timeoutMs} ms, so the application cannot exit. It is blocked in a system call; check for a hung disk.`,
  ),
  network_restart_failed: error((f) => `Cannot restart the network (${f.detail}). The node keeps retrying.`),
  signal_failed: error((f) => `Cannot deliver a signal. This is a bug in quorate; please report it: ${f.stack}`),

  epmd_name_refused: warn(
    (f) =>
      `Other nodes cannot connect: the new EPMD at ${f.epmd} refused this node's name, although it is free. Stop the application that registers hundreds of names there, or set another ERL_EPMD_PORT on all nodes.`,
  ),
  epmd_name_taken: warn(
    (f) =>
      `Another application registered this node's name with the new EPMD at ${f.epmd} and now receives its connections. Stop that application, and use TLS if other users share this host.`,
  ),
  epmd_unreachable: warn(
    (f) =>
      `Other hosts cannot find this node: the EPMD at ${f.epmd} does not list it. Check that the address belongs to this host and what listens on that port.`,
  ),
  listening_on_loopback: warn(
    (f) => `Other hosts cannot reach this node: it listens only on ${f.listenHost}. Set listen: { host: '0.0.0.0' }.`,
  ),

  bad_address: warn((f) => `Cannot connect to ${at(f)}: ${f.detail}. Check what resolve() returns.`),
  bad_cookie: warn(
    (f) =>
      `Authentication with ${at(f)} failed: ${f.rejectedBy === 'us' ? 'the peer has a different cookie' : 'the peer rejected our cookie, or stopped during the handshake'}. Start all nodes with the same cookie.`,
  ),
  bad_frame: warn((f) => `Closed the connection to ${at(f)} after a malformed frame: ${f.detail}`),
  bad_handshake: warn(
    (f) =>
      `Handshake with ${at(f)} failed: unexpected data (expected: ${f.expected}). Check that the peer is a quorate or Erlang node.`,
  ),
  bad_name: warn((f) =>
    f.actual === null
      ? `Handshake with ${at(f)} failed: the peer's node name is invalid.`
      : `Handshake with ${at(f)} failed: the node at that address is ${f.actual}. Check the name and the address.`,
  ),
  internal_error: error(
    (f) => `Closed the connection to ${at(f)}. This is a bug in quorate; please report it: ${f.stack}`,
  ),
  missing_flags: warn(
    (f) =>
      `Handshake with ${at(f)} failed: the peer lacks the distribution flags ${f.flags.join(', ')}. Upgrade the peer.`,
  ),
  name_twice: warn(
    (f) =>
      `Two nodes are named ${f.peer}, at ${f.remote} and ${f.otherRemote}, and keep replacing each other's connection. Stop one of them and give each node a unique name.`,
  ),
  no_proof: warn(
    (f) =>
      `${f.count} handshakes were abandoned before authentication within a minute, the last by ${at(f)}. None was accepted. If that is not your node, firewall this port or use TLS.`,
  ),
  not_allowed: warn((f) =>
    f.cause === 'no_name'
      ? `Refused ${at(f)}: it asked for a dynamic node name, which is not supported. Start it with a name.`
      : `Refused ${at(f)}: it has this node's name. Either two nodes share the name, or this node connected to itself. Without EPMD, run one node per host or set resolve.`,
  ),
  other_version: warn(
    (f) =>
      `Handshake with ${at(f)} failed: the peer runs an incompatible version of quorate. To upgrade, stop all instances, then start the new ones.`,
  ),
  reflected_challenge: warn(
    (f) =>
      `Handshake with ${at(f)} failed: the peer relayed the challenge of a quorate node, as an attacker without the cookie would.`,
  ),
  refused_by_peer: warn(
    (f) => `Handshake with ${at(f)} failed: the peer does not allow this node to connect. See the peer's log.`,
  ),
  reserved_name: warn(
    (f) =>
      `Refused ${at(f)}: the name is reserved for a quorate node, and the peer is not one. Rename the Erlang node, or remove the name from peers.`,
  ),

  tls_bad_certificate: warn(
    (f) => `The certificate of ${at(f)} is not trusted (${f.verifyError}).${certificateHint(f.verifyError)}`,
  ),
  tls_expired: error((f) => expiryText(f, 'expired', ' New connections will fail.')),
  tls_expires: warn((f) => expiryText(f, 'expires')),
  tls_failed: warn((f) => `TLS handshake with ${at(f)} failed (${f.detail}). Check that both nodes use TLS.`),
  tls_no_certificate: warn(
    (f) => `Refused ${at(f)}: it presented no certificate. Give that node a certificate signed by a CA in tls.ca.`,
  ),
  tls_refused: warn((f) =>
    f.alert === null
      ? `${at(f)} closed the connection right after the TLS handshake. It rejected this node's certificate, or has too many pending connections.`
      : `${at(f)} rejected this node's certificate (${f.alert}). Check tls.ca on that node.`,
  ),
  tls_unexpected: warn(
    (f) => `Refused ${at(f)}: it uses TLS, and this node does not. Set tls on both nodes or on neither.`,
  ),
  tls_unreadable: warn((f) => `Cannot reload the TLS files, so the previous certificates stay in use: ${f.detail}`),
  tls_wrong_host: warn(
    (f) =>
      `The certificate of ${at(f)} is not valid for that host. Issue one for the host, or set tls.verifyHost to false.`,
  ),

  copies: warn(
    (f) =>
      `quorate is loaded more than once, from ${f.places.join(' and from ')}. The copies do not recognize each other's nodes, pids and tuples. ${f.remedy}. If this is intended, pass --disable-warning=QUORATE_COPIES.`,
  ),
  logger_failed: warn((f) => `The logger threw (${f.detail}) while writing: ${f.line}`),
  report_lost: warn((f) => `A subscriber of ${f.channel} threw, and a report was lost: ${f.detail}`),
  slow_start: warn(
    (f) =>
      `Thread ${f.thread} of ${f.node} has not started after ${f.elapsedMs} ms. It is still loading ${f.modules.join(', ')}.`,
  ),
};
