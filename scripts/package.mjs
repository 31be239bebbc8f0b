// `npm run package [-- --out DIR]`: what hosts without this repository install. The same commit gives the same files, byte for byte.
import { createHash } from 'node:crypto';
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { capture, which } from './lib/exec.mjs';
import { withSetupLock } from './lib/lock.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { SetupProblem } from './lib/problem.mjs';
import { chooseEtcdToPack, nodeVersionWarning, requireSelfContainedNode } from './lib/runtime.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { stageBundledNode, stageInstallation, stageProgram, stageRuntime } from './lib/stage.mjs';

/** Exit status of sysexits(3) for a wrong command line. */
const exitUsage = 64;
const maintainer = 'Quorate <maintainers@quorate.invalid>';
const nodeVersion = process.versions.node;

const say = (line) => process.stdout.write(`setup   ${line}\n`);

const out = readArguments();
await switchToPinnedNode();
try {
  requireTools();
  await requireSelfContainedNode();
  const etcd = await withSetupLock({ say, work: () => chooseEtcdToPack({ say }) });
  await setup({ etcd: false });
  say(`packaging Node.js ${nodeVersion} and etcd ${etcd.version} from ${etcd.bin}`);
  await makePackages(etcd);
  for (const warning of [nodeVersionWarning(), etcd.warning]) {
    if (warning !== undefined) process.stderr.write(`\nwarning: ${warning}\n`);
  }
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}

function readArguments() {
  try {
    return resolve(parseArgs({ options: { out: { type: 'string', default: join(stateDir, 'packages') } } }).values.out);
  } catch (error) {
    process.stderr.write(`${error.message}\nUsage: npm run package [-- --out DIR]\n`);
    process.exit(exitUsage);
  }
}

function requireTools() {
  const missing = ['dpkg-deb', 'git', 'ldd', 'tar'].filter((tool) => which(tool) === undefined);
  if (missing.length === 0) return;
  throw new SetupProblem(`building the packages requires ${missing.join(', ')}`, {
    detail:
      'Build them on Debian or Ubuntu, with git installed. For a container image, run "docker build ." on any system.',
  });
}

async function makePackages(etcd) {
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
  stageProgram(program, {
    version,
    commit: isChanged ? `${commit}, changed` : commit,
    node: nodeVersion,
    etcd: etcd.version,
  });
  await makeArchive(program, `quorate-${version}.tar.gz`);
  const deb = join(work, 'deb');
  stageInstallation(deb, program);
  mkdirSync(join(deb, 'etc/quorate'), { recursive: true });
  await makeDeb(deb, { name: 'quorate', version, architecture: 'all', etcdVersion: etcd.version });
  const runtime = join(work, 'runtime');
  stageRuntime(runtime, { node: process.execPath, etcdBin: etcd.bin });
  const architecture = (await run('dpkg', ['--print-architecture'])).trim();
  await makeDeb(runtime, { name: 'quorate-runtime', version, architecture, etcdVersion: etcd.version });
  stageBundledNode(program, process.execPath);
  await makeArchive(program, `quorate_${version}_linux_${architecture}.tar.gz`);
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

/** The same files give the same archive. */
function tar(args) {
  return run('tar', ['--sort=name', '--numeric-owner', `--mtime=@${process.env.SOURCE_DATE_EPOCH}`, ...args]);
}

async function makeArchive(dir, name) {
  const plain = join(out, `${name}.part`);
  await tar(['--owner=0', '--group=0', '--mode=u+rwX,go+rX,go-w', '-C', join(dir, '..'), '-cf', plain, basename(dir)]);
  // gzip itself would enter its own time.
  writeFileSync(join(out, name), gzipSync(readFileSync(plain)));
  rmSync(plain);
}

async function makeDeb(dir, { name, version, architecture, etcdVersion }) {
  const control = join(dir, 'DEBIAN');
  mkdirSync(control, { recursive: true });
  const fields = readFileSync(join(root, `deploy/debian/${name}.control`), 'utf8').trimEnd();
  writeFileSync(
    join(control, 'control'),
    `Package: ${name}\nVersion: ${version}\nArchitecture: ${architecture}\nMaintainer: ${maintainer}\n${fields}\n`,
  );
  for (const script of ['preinst', 'postinst', 'prerm', 'postrm']) {
    const source = join(root, `deploy/debian/${name}.${script}`);
    if (!existsSync(source)) continue;
    writeFileSync(join(control, script), readFileSync(source, 'utf8').replaceAll('@ETCD_VERSION@', etcdVersion));
    chmodSync(join(control, script), 0o755);
  }
  await run('dpkg-deb', [
    '--root-owner-group',
    '-Zxz',
    '-z2',
    '--build',
    dir,
    join(out, `${name}_${version}_${architecture}.deb`),
  ]);
}

/** For `npm install ./quorate-client-VERSION.tgz`: the client with its types, which needs nothing else. */
async function makeClient(dir, version) {
  // A fresh clone has them only after set-up.
  const [{ build }, { bundleOptions }] = await Promise.all([
    import('esbuild'),
    import('../apps/daemon/bundle-options.mjs'),
  ]);
  mkdirSync(dir, { recursive: true });
  const source = join(root, 'packages/client/src');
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
  await build({
    ...bundleOptions,
    entryPoints: [join(root, 'apps/daemon/src/api/rest/client-types.ts')],
    outfile: renderer,
  });
  const { renderClientTypes } = await import(pathToFileURL(renderer).href);
  const published = readFileSync(join(source, 'published.ts'), 'utf8').replace(/^\/\*\*.*?\*\/\n+/s, '');
  writeFileSync(join(dir, 'index.d.ts'), `${published}\n${renderClientTypes()}`);
  copyFileSync(join(root, 'deploy/client/README.md'), join(dir, 'README.md'));
  copyFileSync(join(root, 'LICENSE'), join(dir, 'LICENSE'));
  // The bundle contains tRPC, whose MIT license must be distributed with it.
  copyFileSync(join(root, 'node_modules/@trpc/client/LICENSE'), join(dir, 'LICENSE-trpc'));
  const about = {
    name: 'quorate-client',
    version,
    description: 'TypeScript client for the Quorate API',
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

/** CycloneDX, of what the bundles are made of; without what differs from run to run. */
async function billOfMaterials() {
  const npm = join(process.execPath, '../../lib/node_modules/npm/bin/npm-cli.js');
  const [file, args] = existsSync(npm) ? [process.execPath, [npm]] : ['npm', []];
  const { serialNumber, metadata, ...bill } = JSON.parse(
    await run(file, [...args, 'sbom', '--sbom-format=cyclonedx', '--omit=dev', '--package-lock-only']),
  );
  const { timestamp, component, ...about } = metadata;
  // npm takes the name of the directory.
  return `${JSON.stringify({ ...bill, metadata: { ...about, component: { ...component, name: 'quorate' } } }, null, 1)}\n`;
}

async function run(file, args) {
  const { status, stdout, stderr } = await capture(file, args);
  if (status !== 0) throw new SetupProblem(`${basename(file)} ${args[0]} failed`, { detail: stderr.trim() });
  return stdout;
}
