/** The node of a CLI command has a lease like an instance, and its name tells it apart. */
const GUEST = /^quorate-\d+-\w+_cli\d+_\w+@/;

/** Follows the machine's tag in the name. The OS process id shows who holds a lock. */
export function guestTag(machineTag: string, osPid: number): string {
  return `${machineTag}_cli${osPid}`;
}

export function isGuestName(node: string): boolean {
  return GUEST.test(node);
}
