// Unpacks cloud-init and Ignition's validator from Debian 13, so that tests can compare Quorate's checks with them.
// The packages are not installed, because their services would configure this host.
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { unpackDebianPackages } from './apt.mjs';
import { toolsDir } from './paths.mjs';

/** The host's Python runs these libraries. Their compiled parts are optional. */
const pythonLibraries = [
  ...['certifi', 'chardet', 'charset-normalizer', 'configobj', 'idna', 'jinja2', 'json-pointer', 'jsonpatch'],
  ...['markupsafe', 'requests', 'urllib3', 'yaml'],
];

/**
 * Creates `.quorate/tools/guest-parsers`, unless it exists. It does not need root.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if the download fails
 */
export async function ensureGuestParsers({ log }) {
  const dir = join(toolsDir, 'guest-parsers');
  if (existsSync(dir)) return;
  log('downloading cloud-init and Ignition from Debian 13');
  const scratch = `${dir}.download`;
  const target = join(scratch, 'root');
  rmSync(scratch, { recursive: true, force: true });
  mkdirSync(target, { recursive: true });
  const packages = ['cloud-init', 'ignition', ...pythonLibraries.map((name) => `python3-${name}`)];
  await unpackDebianPackages({ suite: 'trixie', packages, dir: scratch, target });
  renameSync(target, dir);
  rmSync(scratch, { recursive: true });
}
