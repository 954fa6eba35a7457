/** Whether a host, as a name or an address, is this machine for itself only. */
export function isLoopback(host: string): boolean {
  return /^(?:(?:::ffff:)?127\.[\d.]+|::1|localhost)$/i.test(host);
}

/** `localhost` is 127.0.0.1 only, to who listens and who dials: at the same port of `::1` any other user may wait. */
export function addressOf(host: string): string {
  return host.toLowerCase() === 'localhost' ? '127.0.0.1' : host;
}

export const EVERYWHERE: readonly string[] = ['0.0.0.0', '::', ''];
