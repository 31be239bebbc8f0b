// Lists the three executables of an etcd installation and checks their versions.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { capture } from './exec.mjs';

/** The names of the executables that an etcd installation must have. */
export const etcdPrograms = ['etcd', 'etcdctl', 'etcdutl'];

/**
 * Asks each etcd program in the directory `bin` for its version.
 *
 * @param {string} bin
 * @param {string} minimum The oldest acceptable version, such as "3.6.0".
 * @returns {Promise<{ found?: { bin: string, version: string }, problem?: string }>} Exactly one of the two fields.
 */
export async function inspectEtcd(bin, minimum) {
  const versions = [];
  for (const name of etcdPrograms) {
    const file = join(bin, name);
    if (!existsSync(file)) return { problem: `${file} does not exist` };
    const result = await capture(file, [name === 'etcd' ? '--version' : 'version'], {
      // A program that is slow on a busy computer must not count as unusable.
      timeoutMs: 600_000,
      env: { ...process.env, ETCDCTL_API: '3' },
    });
    const version = /[Vv]ersion: (\d+\.\d+\.\d+)/.exec(result.stdout)?.[1];
    if (result.status !== 0 || version === undefined)
      return { problem: `${file} did not report a version (${result.stderr.trim().split('\n')[0]})` };
    if (isOlder(version, minimum)) return { problem: `${file} is ${version}, older than ${minimum}` };
    versions.push(version);
  }
  return { found: { bin, version: versions[0] } };
}

/**
 * Returns true if `version` is older than `other`. Both must have the same number of parts, such as "3.5.30" and
 * "3.6.0".
 */
export function isOlder(version, other) {
  const [parts, otherParts] = [version, other].map((text) => text.split('.').map(Number));
  const firstDifference = parts.findIndex((part, index) => part !== otherParts[index]);
  return firstDifference !== -1 && parts[firstDifference] < otherParts[firstDifference];
}
