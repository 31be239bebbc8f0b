// `npm run package [-- --out DIR]`: what hosts without this repository install. The same commit gives the same files, byte for byte.
import { createHash } from 'node:crypto';
import { chmodSync, copyFileSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { unpackDebianPackages } from './lib/apt.mjs';
import { etcdPrograms } from './lib/etcd.mjs';
import { capture, which } from './lib/exec.mjs';
import { writeImage } from './lib/image.mjs';
import { etcdBin, root, stateDir } from './lib/paths.mjs';
import { SetupProblem } from './lib/problem.mjs';
import { printProblem, setup } from './lib/setup.mjs';

/** Exit status of sysexits(3) for a wrong command line. */
const exitUsage = 64;
const maintainer = 'Quorate <maintainers@quorate.invalid>';
const nodeVersion = process.versions.node;
const units = ['quorated.service', 'quorate-agent.service', 'quorate-install.service'];

/** Whom the daemon runs as in a container. */
const containerUid = 10_001;
/** Of the system as little as Node.js needs, a shell with the small commands, and the tar with which a replica hands on its program. */
const systemPackages = ['base-files', 'libc6', 'libgcc-s1', 'libstdc++6', 'busybox-static', 'tar', 'libacl1', 'libselinux1', 'libpcre2-8-0'];

const out = readArguments();
try {
  const { etcdVersion } = await setup();
  await makePackages(etcdVersion);
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}

function readArguments() {
  try {
    return resolve(parseArgs({ options: { out: { type: 'string', default: join(stateDir, 'packages') } } }).values.out);
  } catch (error) {
    process.stderr.write(`${error.message}\nnpm run package [-- --out DIR]\n`);
    process.exit(exitUsage);
  }
}

async function makePackages(etcdVersion) {
  for (const tool of ['dpkg-deb', 'tar', 'git']) if (which(tool) === undefined) throw new SetupProblem(`${tool} was not found on this system`);
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const [commit, builtAt] = (await run('git', ['log', '-1', '--format=%H %ct'])).trim().split(' ');
  // Read by dpkg-deb; given to tar.
  process.env.SOURCE_DATE_EPOCH = builtAt;
  const isChanged = (await run('git', ['status', '--porcelain', '--untracked-files=no'])) !== '';
  const work = join(stateDir, 'packaging');
  rmSync(work, { recursive: true, force: true });
  rmSync(out, { recursive: true, force: true });
  mkdirSync(out, { recursive: true });

  const program = join(work, 'quorate');
  stageProgram(program, { version, commit: isChanged ? `${commit}, changed` : commit, node: nodeVersion, etcd: etcdVersion });
  await makeArchive(program, `quorate-${version}.tar.gz`);
  await makeDeb(join(work, 'deb'), { name: 'quorate', version, architecture: 'all', stage: (dir) => stageDeb(dir, program) });
  const architecture = (await run('dpkg', ['--print-architecture'])).trim();
  await makeDeb(join(work, 'runtime'), { name: 'quorate-runtime', version, architecture, stage: (dir) => stageRuntime(dir, work) });
  await makeImage({ dir: join(work, 'image'), program, runtime: join(work, 'runtime'), version, commit, architecture });
  copyFileSync(join(program, 'quorate.mjs'), join(out, 'quorate'));
  await makeClient(join(work, 'client/package'), version);
  writeFileSync(join(out, `quorate-${version}.cdx.json`), await billOfMaterials());
  rmSync(work, { recursive: true, force: true });

  const files = readdirSync(out).sort();
  writeFileSync(
    join(out, 'SHA256SUMS'),
    files
      .map(
        (file) =>
          `${createHash('sha256')
            .update(readFileSync(join(out, file)))
            .digest('hex')}  ${file}\n`,
      )
      .join(''),
  );
  process.stdout.write(`${files.map((file) => join(out, file)).join('\n')}\n`);
}

/** What every way of installing has in common: the two programs, the dashboard, the unit, and what they were built from. */
function stageProgram(dir, build) {
  mkdirSync(dir, { recursive: true });
  const built = join(root, 'apps/daemon/dist');
  // The code cache is that of one version of Node.js, and differs from build to build.
  for (const file of readdirSync(built).filter((one) => !/\.(?:map|cache)$/.test(one))) copyFileSync(join(built, file), join(dir, file));
  cpSync(join(root, 'apps/web/out'), join(dir, 'web'), { recursive: true });
  for (const file of [...units, 'launch.sh', 'install.sh']) copyFileSync(join(root, 'deploy', file), join(dir, file));
  copyFileSync(join(root, 'LICENSE'), join(dir, 'LICENSE'));
  writeFileSync(join(dir, 'build.json'), `${JSON.stringify(build)}\n`);
}

/** The same files give the same archive. */
function tar(args) {
  return run('tar', ['--sort=name', '--numeric-owner', `--mtime=@${process.env.SOURCE_DATE_EPOCH}`, ...args]);
}

async function makeArchive(dir, name) {
  const plain = join(out, `${name}.part`);
  await tar(['--owner=0', '--group=0', '--mode=u+rwX,go+rX,go-w', '-C', join(dir, '..'), '-cf', plain, basename(dir)]);
  // gzip itself would enter its own time.
  writeFileSync(join(out, name), gzipSync(readFileSync(plain), { level: 9 }));
  rmSync(plain);
}

async function makeDeb(dir, { name, version, architecture, stage }) {
  const control = join(dir, 'DEBIAN');
  mkdirSync(control, { recursive: true });
  await stage(dir);
  const fields = readFileSync(join(root, `deploy/debian/${name}.control`), 'utf8').trimEnd();
  writeFileSync(join(control, 'control'), `Package: ${name}\nVersion: ${version}\nArchitecture: ${architecture}\nMaintainer: ${maintainer}\n${fields}\n`);
  for (const script of ['postinst', 'prerm', 'postrm']) {
    const source = join(root, `deploy/debian/${name}.${script}`);
    if (existsSync(source)) install(source, join(control, script), 0o755);
  }
  await run('dpkg-deb', ['--root-owner-group', '-Zxz', '-z2', '--build', dir, join(out, `${name}_${version}_${architecture}.deb`)]);
}

function stageDeb(dir, program) {
  const here = join(dir, 'usr/lib/quorate');
  cpSync(program, here, { recursive: true });
  mkdirSync(join(dir, 'usr/lib/systemd/system'), { recursive: true });
  for (const unit of units) copyFileSync(join(here, unit), join(dir, 'usr/lib/systemd/system', unit));
  mkdirSync(join(dir, 'usr/lib/quorate-upgrades'));
  mkdirSync(join(dir, 'usr/bin'), { recursive: true });
  const launch = readFileSync(join(here, 'launch.sh'), 'utf8');
  for (const name of ['quorated', 'quorate']) {
    writeFileSync(join(dir, 'usr/bin', name), launch.replaceAll('NAME', name), { mode: 0o755 });
    chmodSync(join(here, `${name}.mjs`), 0o755);
  }
  mkdirSync(join(dir, 'etc/quorate'), { recursive: true });
  const doc = join(dir, 'usr/share/doc/quorate');
  mkdirSync(doc, { recursive: true });
  copyFileSync(join(here, 'LICENSE'), join(doc, 'copyright'));
}

/** The Node.js that runs this, and the etcd of set-up: those that the tests run with. */
async function stageRuntime(dir, work) {
  const bin = join(dir, 'usr/lib/quorate-runtime/bin');
  mkdirSync(bin, { recursive: true });
  install(realpathSync(process.execPath), join(bin, 'node'), 0o755);
  for (const name of etcdPrograms) install(realpathSync(join(etcdBin, name)), join(bin, name), 0o755);
  // Their licences, as Debian has collected them.
  const [scratch, unpacked] = [join(work, 'apt'), join(work, 'licences')];
  mkdirSync(scratch, { recursive: true });
  await unpackDebianPackages({ suite: 'forky', packages: ['nodejs', 'etcd-server'], dir: scratch, target: unpacked });
  const doc = join(dir, 'usr/share/doc/quorate-runtime');
  mkdirSync(doc, { recursive: true });
  const licences = ['nodejs', 'etcd-server'].map((name) => readFileSync(join(unpacked, 'usr/share/doc', name, 'copyright'), 'utf8'));
  writeFileSync(join(doc, 'copyright'), licences.join('\n\n'));
}

/** A container has what a host has that installed both packages, in the same places. */
async function makeImage({ dir, program, runtime, version, commit, architecture }) {
  const rootfs = join(dir, 'rootfs');
  mkdirSync(rootfs, { recursive: true });
  await unpackDebianPackages({ suite: 'trixie', packages: systemPackages, dir, target: rootfs });
  for (const unused of ['usr/share/man', 'usr/share/locale', 'usr/share/info', 'usr/share/lintian', 'usr/share/doc-base', 'usr/lib/systemd'])
    rmSync(join(rootfs, unused), { recursive: true, force: true });
  const busybox = join(rootfs, 'usr/bin/busybox');
  // Its setpriv lacks the death signal; a container takes etcd with its daemon anyway.
  for (const name of (await run(busybox, ['--list']))
    .trim()
    .split('\n')
    .filter((one) => one !== 'setpriv')) {
    const link = join(rootfs, 'usr/bin', name);
    if (!existsSync(link)) symlinkSync('busybox', link);
  }
  stageDeb(rootfs, program);
  cpSync(join(runtime, 'usr'), join(rootfs, 'usr'), { recursive: true });
  copyFileSync(join(root, 'deploy/healthcheck.mjs'), join(rootfs, 'usr/lib/quorate/healthcheck.mjs'));
  const home = 'var/lib/quorate';
  writeFileSync(join(rootfs, 'etc/passwd'), `root:x:0:0:root:/:/bin/sh\nquorate:x:${containerUid}:${containerUid}::/${home}:/bin/sh\n`);
  writeFileSync(join(rootfs, 'etc/group'), `root:x:0:\nquorate:x:${containerUid}:\n`);
  // The configuration that a join writes lies with the data: one volume holds all of a replica, and everything else may be read-only.
  rmSync(join(rootfs, 'etc/quorate'), { recursive: true });
  symlinkSync(`/${home}/config`, join(rootfs, 'etc/quorate'));
  const owned = [home, 'run/quorate'];
  for (const one of [`${home}/config`, 'run/quorate']) mkdirSync(join(rootfs, one), { recursive: true });
  for (const one of owned) chmodSync(join(rootfs, one), 0o700);
  mkdirSync(join(rootfs, 'tmp'), { recursive: true });
  chmodSync(join(rootfs, 'tmp'), 0o1777);
  const seconds = 1_000_000_000;
  const config = {
    // By number, as clusters that let nobody run as root want to see it.
    User: `${containerUid}:${containerUid}`,
    WorkingDir: `/${home}`,
    Entrypoint: ['quorated'],
    Cmd: ['serve'],
    Env: ['PATH=/usr/lib/quorate-runtime/bin:/usr/bin', ...environmentOfUnit()],
    Volumes: { [`/${home}`]: {} },
    ExposedPorts: { '8080/tcp': {}, '8443/tcp': {}, '2380/tcp': {} },
    StopSignal: 'SIGTERM',
    Healthcheck: {
      Test: ['CMD', 'node', '/usr/lib/quorate/healthcheck.mjs'],
      Interval: 10 * seconds,
      Timeout: 5 * seconds,
      StartPeriod: 30 * seconds,
      Retries: 3,
    },
    Labels: { 'org.opencontainers.image.version': version, 'org.opencontainers.image.revision': commit, 'org.opencontainers.image.licenses': 'Apache-2.0' },
  };
  const createdAt = new Date(Number(process.env.SOURCE_DATE_EPOCH) * 1_000).toISOString();
  const image = { name: 'quorate:latest', architecture, createdAt, config };
  await writeImage({ rootfs, owned, uid: containerUid, image, work: dir, file: join(out, `quorate-image-${version}_${architecture}.tar`), tar });
}

/** What the systemd unit sets for the daemon. */
function environmentOfUnit() {
  const unit = readFileSync(join(root, 'deploy/quorated.service'), 'utf8');
  return [...unit.matchAll(/^Environment=(.+)$/gm)].map(([, variable]) => variable);
}

/** For `npm install ./quorate-client-VERSION.tgz`: the client with its types, which needs nothing else. */
async function makeClient(dir, version) {
  // A fresh clone has them only after set-up.
  const [{ build }, { bundleOptions }] = await Promise.all([import('esbuild'), import('../apps/daemon/bundle-options.mjs')]);
  mkdirSync(dir, { recursive: true });
  const source = join(root, 'packages/core/src/client');
  await build({
    entryPoints: [join(source, 'package-entry.ts')],
    outfile: join(dir, 'index.js'),
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    legalComments: 'none',
    logLevel: 'error',
  });
  const renderer = join(dir, '../client-types.mjs');
  await build({ ...bundleOptions, entryPoints: [join(root, 'apps/daemon/src/api/rest/client-types.ts')], outfile: renderer });
  const { renderClientTypes } = await import(pathToFileURL(renderer).href);
  const published = readFileSync(join(source, 'published.ts'), 'utf8').replace(/^\/\*\*.*?\*\/\n+/s, '');
  writeFileSync(join(dir, 'index.d.ts'), `${published}\n${renderClientTypes()}`);
  copyFileSync(join(root, 'deploy/client/README.md'), join(dir, 'README.md'));
  copyFileSync(join(root, 'LICENSE'), join(dir, 'LICENSE'));
  const about = {
    name: 'quorate-client',
    version,
    description: 'Typed client of Quorate clusters',
    license: 'Apache-2.0',
    type: 'module',
    types: './index.d.ts',
    exports: { '.': { types: './index.d.ts', default: './index.js' } },
    sideEffects: false,
    engines: { node: '>=20.19' },
  };
  writeFileSync(join(dir, 'package.json'), `${JSON.stringify(about, null, 2)}\n`);
  await makeArchive(dir, `quorate-client-${version}.tgz`);
}

function install(from, to, mode) {
  copyFileSync(from, to);
  chmodSync(to, mode);
}

/** CycloneDX, of what the bundles are made of; without what differs from run to run. */
async function billOfMaterials() {
  const npm = join(process.execPath, '../../lib/node_modules/npm/bin/npm-cli.js');
  const [file, args] = existsSync(npm) ? [process.execPath, [npm]] : ['npm', []];
  const { serialNumber, metadata, ...bill } = JSON.parse(await run(file, [...args, 'sbom', '--sbom-format=cyclonedx', '--omit=dev', '--package-lock-only']));
  const { timestamp, component, ...about } = metadata;
  // npm takes the name of the directory.
  return `${JSON.stringify({ ...bill, metadata: { ...about, component: { ...component, name: 'quorate' } } }, null, 1)}\n`;
}

async function run(file, args) {
  const { status, stdout, stderr } = await capture(file, args);
  if (status !== 0) throw new SetupProblem(`${basename(file)} ${args[0]} failed`, { detail: stderr.trim() });
  return stdout;
}
