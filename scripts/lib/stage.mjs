// Lays out Quorate's files as they are installed. The Debian packages and the container image share this layout.
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { etcdPrograms } from './etcd-programs.mjs';
import { root } from './paths.mjs';
import { licensesName, renderLicenses } from './third-party/licenses.mjs';

const units = [
  'quorated',
  'quorate-agent',
  'quorate-evacuate',
  'quorate-host',
  'quorate-network',
  'quorate-network-revert',
].map((name) => `${name}.service`);

/**
 * Copies the built programs, the dashboard and the systemd units into `dir`.
 *
 * @param {string} dir
 * @param {{ version: string, commit: string, node: string, etcd: string }} build Written to build.json.
 * @param {Record<string, object[]>} software The result of `listProgramSoftware`.
 */
export function stageProgram(dir, build, software) {
  mkdirSync(join(dir, 'lib'), { recursive: true });
  const built = join(root, 'apps/daemon/dist');
  // The directory can also contain files of other builds, because the build cache only adds files to it.
  const { files } = JSON.parse(readFileSync(join(built, 'quorated.json'), 'utf8'));
  for (const file of ['quorated.mjs', 'quorated.json', ...files]) copyFileSync(join(built, file), join(dir, file));
  for (const file of ['quorate.mjs', 'quorate-client.tgz'])
    copyFileSync(join(root, 'apps/cli/dist', file), join(dir, file));
  cpSync(join(root, 'apps/web/out'), join(dir, 'web'), { recursive: true });
  for (const file of [...units, 'launch.sh', 'install.sh']) copyFileSync(join(root, 'deploy', file), join(dir, file));
  copyFileSync(join(root, 'LICENSE'), join(dir, 'LICENSE'));
  writeFileSync(join(dir, licensesName), renderLicenses(Object.values(software).flat()));
  writeFileSync(join(dir, 'build.json'), `${JSON.stringify(build)}\n`);
}

/** Creates `dir`/usr with the files of the package quorate. `program` is a directory filled by `stageProgram`. */
export function stageInstallation(dir, program) {
  const installDir = join(dir, 'usr/lib/quorate');
  cpSync(program, installDir, { recursive: true });
  mkdirSync(join(dir, 'usr/lib/systemd/system'), { recursive: true });
  for (const unit of units) copyFileSync(join(installDir, unit), join(dir, 'usr/lib/systemd/system', unit));
  mkdirSync(join(dir, 'usr/bin'), { recursive: true });
  const launch = readFileSync(join(installDir, 'launch.sh'), 'utf8');
  for (const name of ['quorated', 'quorate']) {
    writeFileSync(join(dir, 'usr/bin', name), launch.replaceAll('NAME', name), { mode: 0o755 });
    chmodSync(join(installDir, `${name}.mjs`), 0o755);
  }
  const doc = join(dir, 'usr/share/doc/quorate');
  mkdirSync(doc, { recursive: true });
  copyFileSync(join(installDir, 'LICENSE'), join(doc, 'copyright'));
  copyFileSync(join(installDir, licensesName), join(doc, licensesName));
}

/** Creates `dir`/usr with the files of the package quorate-appliance. */
export function stageAppliance(dir) {
  const source = join(root, 'deploy/appliance');
  const unitDir = join(dir, 'usr/lib/systemd/system');
  const programDir = join(dir, 'usr/lib/quorate-appliance');
  const doc = join(dir, 'usr/share/doc/quorate-appliance');
  for (const entry of [unitDir, programDir, doc]) mkdirSync(entry, { recursive: true });
  for (const name of readdirSync(source)) {
    if (/\.(path|service|target|timer)$/.test(name)) copyFileSync(join(source, name), join(unitDir, name));
    else copyExecutable(join(source, name), join(programDir, name));
  }
  copyFileSync(join(root, 'LICENSE'), join(doc, 'copyright'));
}

/**
 * Creates `dir`/usr with the files of the package quorate-runtime.
 *
 * @param {string} dir
 * @param {{ node?: string, etcdBin: string, components: object[] }} programs The Node.js executable (left out if
 *   undefined), etcd's directory, and the components from `listRuntimeSoftware`.
 */
export function stageRuntime(dir, { node, etcdBin, components }) {
  const bin = join(dir, 'usr/lib/quorate-runtime/bin');
  const doc = join(dir, 'usr/share/doc/quorate-runtime');
  for (const entry of [bin, doc]) mkdirSync(entry, { recursive: true });
  for (const name of etcdPrograms) copyExecutable(join(etcdBin, name), join(bin, name));
  copyFileSync(join(root, 'deploy/debian/quorate-runtime.copyright'), join(doc, 'copyright'));
  writeFileSync(join(doc, licensesName), renderLicenses(components));
  if (node !== undefined) copyExecutable(node, join(bin, 'node'));
}

/** Adds Node.js and etcd from the built tree of the package quorate-runtime to `program`, for deploy/install.sh. */
export function stageBundledRuntime(program, runtimePackage) {
  const dir = join(program, 'runtime');
  cpSync(join(runtimePackage, 'usr/lib/quorate-runtime'), dir, { recursive: true });
  copyFileSync(join(runtimePackage, 'usr/share/doc/quorate-runtime', licensesName), join(dir, licensesName));
  copyFileSync(join(runtimePackage, 'DEBIAN/preinst'), join(dir, 'check-etcd.sh'));
}

/** Returns the path of the file with the licenses of the executable `node` and of its libraries, if it has one. */
export function findNodeLicense(node) {
  // The first path is that of the official archives, and the others are those of NodeSource's packages.
  const licenses = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/nodejs/copyright'].map((path) =>
    join(realpathSync(node), '../..', path),
  );
  return licenses.find((file) => existsSync(file) && readFileSync(file, 'utf8').startsWith('Node.js is licensed'));
}

function copyExecutable(from, to) {
  copyFileSync(from, to);
  chmodSync(to, 0o755);
}
