/** Reads the files that contain settings, such as mounted secrets. */
import { isUtf8 } from 'node:buffer';
import { readFileSync, statSync } from 'node:fs';
import { unwrap } from '../../runtime/environment.ts';

/**
 * The file may be a pipe, a link or readable by others, as mounted secrets are.
 *
 * @throws an error whose message may contain the path
 */
export function readSettingFile(file: string): string {
  const bytes = readFileSync(file);
  if (!isUtf8(bytes)) throw new Error(`${file} is not UTF-8 text. Save it as UTF-8.`);
  const content = bytes.toString().trim();
  // An empty file must not count as unset. The node would start without TLS, or with another cookie. A power loss can
  // leave a file of zeros.
  if (!/[^\0]/.test(unwrap(content))) throw new Error(`${file} is empty`);
  return content;
}

/** Like `readSettingFile`, but refuses a file through which a stranger could gain access to the cluster. */
export function readCookieFile(file: string): string {
  const { mode, gid } = statSync(file);
  // Windows has neither groups nor these permission bits. The `fsGroup` of Kubernetes makes a volume writable for a
  // group of the pod's own processes.
  const groups = process.getgroups?.();
  if (groups !== undefined && (mode & (groups.includes(gid) ? 0o002 : 0o022)) !== 0)
    throw new Error(`${file} is writable by other users. Run chmod go-w on it.`);
  return readSettingFile(file);
}
