// `npm run package [-- --out DIR]`: builds the release files, which are the Debian packages, archives, CLI, client
// library, SBOM, licenses and checksums. The build is reproducible: the same commit produces identical files.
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
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { runOrThrow as run, which } from './lib/exec.mjs';
import { buildIso, prepareIso } from './lib/iso.mjs';
import { withSetupLock } from './lib/lock.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { SetupProblem } from './lib/problem.mjs';
import { publishRelease, removePreviousRelease } from './lib/publish-release.mjs';
import { chooseEtcdToPack, nodeVersionWarning, requireSelfContainedNode } from './lib/runtime.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { stageAppliance, stageBundledRuntime, stageInstallation, stageProgram, stageRuntime } from './lib/stage.mjs';
import { renderLicenses } from './lib/third-party/licenses.mjs';
import { renderSbom } from './lib/third-party/sbom.mjs';
import { listProgramSoftware, listRuntimeSoftware } from './lib/third-party/shipped-software.mjs';

/** EX_USAGE from sysexits(3): the command line is invalid. */
const exitUsage = 64;
const maintainer = 'Quorate <maintainers@quorate.invalid>';
const nodeVersion = process.versions.node;
const defaultOutDir = join(stateDir, 'packages');
const workDir = join(stateDir, 'packaging');
/** The files are built here, because the output directory may contain files of the user. */
const releaseDir = join(workDir, 'release');

const log = (line) => process.stdout.write(`setup   ${line}\n`);

const { outDir, hasIso, repository } = readArguments();
await switchToPinnedNode({ isPackaged: true });
try {
  if (`${outDir}/`.startsWith(`${workDir}/`))
    throw new SetupProblem(`--out must not be in ${workDir}`, { detail: 'Every build deletes that directory.' });
  requireTools();
  const iso = hasIso ? { aptSource: await prepareIso(repository, { log }) } : undefined;
  await requireSelfContainedNode();
  const etcd = await withSetupLock({ log, work: () => chooseEtcdToPack({ log }) });
  await setup({ etcd: false });
  log(`packaging Node.js ${nodeVersion} and etcd ${etcd.version} from ${etcd.bin}`);
  await makePackages(etcd, iso);
  for (const warning of [nodeVersionWarning(), etcd.warning]) {
    if (warning !== undefined) process.stderr.write(`\nwarning: ${warning}\n`);
  }
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}

function readArguments() {
  try {
    const { values } = parseArgs({
      options: {
        out: { type: 'string', default: defaultOutDir },
        iso: { type: 'boolean', default: false },
        'repository-url': { type: 'string' },
        'repository-key': { type: 'string' },
      },
    });
    const repository = { url: values['repository-url'], keyFile: values['repository-key'] };
    if (!values.iso && (repository.url ?? repository.keyFile) !== undefined)
      throw new Error('--repository-url and --repository-key require --iso');
    return { outDir: resolve(values.out), hasIso: values.iso, repository };
  } catch (error) {
    const usage = 'npm run package -- [--out DIR] [--iso [--repository-url URL --repository-key FILE]]';
    process.stderr.write(`${error.message}\nUsage: ${usage}\n`);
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

async function makePackages(etcd, iso) {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const [commit, builtAt] = (await run('git', ['log', '-1', '--format=%H %ct'])).trim().split(' ');
  // dpkg-deb reads this variable, and `tar` below uses it as the modification time.
  process.env.SOURCE_DATE_EPOCH = builtAt;
  const isDirty = (await run('git', ['status', '--porcelain', '--untracked-files=no'])) !== '';
  rmSync(workDir, { recursive: true, force: true });
  mkdirSync(releaseDir, { recursive: true });

  const program = join(workDir, 'quorate');
  const build = { version, commit: isDirty ? `${commit}, changed` : commit, node: nodeVersion, etcd: etcd.version };
  const software = await listProgramSoftware();
  stageProgram(program, build, software);
  await makeArchive(program, `quorate-${version}.tar.gz`);
  const deb = join(workDir, 'deb');
  stageInstallation(deb, program);
  mkdirSync(join(deb, 'etc/quorate'), { recursive: true });
  await makeDeb(deb, { name: 'quorate', version, architecture: 'all', etcdVersion: etcd.version });
  const runtime = join(workDir, 'runtime');
  const { components, warning } = await listRuntimeSoftware(etcd);
  if (warning !== undefined) process.stderr.write(`\nwarning: ${warning}\n`);
  stageRuntime(runtime, { node: process.execPath, etcdBin: etcd.bin, components });
  const architecture = (await run('dpkg', ['--print-architecture'])).trim();
  await makeDeb(runtime, { name: 'quorate-runtime', version, architecture, etcdVersion: etcd.version });
  stageBundledRuntime(program, runtime);
  await makeArchive(program, `quorate_${version}_linux_${architecture}.tar.gz`);
  copyFileSync(join(program, 'quorate.mjs'), join(releaseDir, 'quorate'));
  copyFileSync(join(program, 'quorate-client.tgz'), join(releaseDir, `quorate-client-${version}.tgz`));
  const parts = { ...software, runtime: components };
  writeFileSync(join(releaseDir, `quorate-${version}.cdx.json`), renderSbom({ name: 'quorate', version }, parts));
  writeFileSync(join(releaseDir, `quorate-${version}.licenses.txt`), renderLicenses(Object.values(parts).flat()));

  if (iso !== undefined) await makeIso({ ...iso, version, etcdVersion: etcd.version });
  if (outDir === defaultOutDir) removePreviousRelease(outDir);
  const files = publishRelease(releaseDir, outDir);
  rmSync(workDir, { recursive: true, force: true });
  process.stdout.write(`${files.join('\n')}\n`);
}

/** Only the image's hosts need the package quorate-appliance, so the other builds omit it. */
async function makeIso({ aptSource, version, etcdVersion }) {
  const appliance = join(workDir, 'appliance');
  stageAppliance(appliance);
  await makeDeb(appliance, { name: 'quorate-appliance', version, architecture: 'all', etcdVersion });
  const packages = readdirSync(releaseDir).flatMap((name) => (name.endsWith('.deb') ? join(releaseDir, name) : []));
  await buildIso({ packages, aptSource, workDir, outputPrefix: join(releaseDir, `quorate-${version}-amd64`), log });
}

/** Runs tar with options that make the archive reproducible. */
function tar(args) {
  return run('tar', ['--sort=name', '--numeric-owner', `--mtime=@${process.env.SOURCE_DATE_EPOCH}`, ...args]);
}

async function makeArchive(dir, name) {
  const tarFile = join(releaseDir, `${name}.part`);
  await tar([
    '--owner=0',
    '--group=0',
    '--mode=u+rwX,go+rX,go-w',
    '-C',
    join(dir, '..'),
    '-cf',
    tarFile,
    basename(dir),
  ]);
  // Compress with zlib, because the gzip program would add a timestamp.
  writeFileSync(join(releaseDir, name), gzipSync(readFileSync(tarFile)));
  rmSync(tarFile);
}

async function makeDeb(dir, { name, version, architecture, etcdVersion }) {
  const control = join(dir, 'DEBIAN');
  mkdirSync(control, { recursive: true });
  const render = (file) => readFileSync(file, 'utf8').replaceAll('@ETCD_VERSION@', etcdVersion);
  const fields = render(join(root, `deploy/debian/${name}.control`)).trimEnd();
  writeFileSync(
    join(control, 'control'),
    `Package: ${name}\nVersion: ${version}\nArchitecture: ${architecture}\nMaintainer: ${maintainer}\n${fields}\n`,
  );
  for (const script of ['preinst', 'postinst', 'prerm', 'postrm', 'triggers']) {
    const source = join(root, `deploy/debian/${name}.${script}`);
    if (!existsSync(source)) continue;
    writeFileSync(join(control, script), render(source));
    chmodSync(join(control, script), script === 'triggers' ? 0o644 : 0o755);
  }
  await run('dpkg-deb', [
    '--root-owner-group',
    '-Zxz',
    '-z2',
    '--build',
    dir,
    join(releaseDir, `${name}_${version}_${architecture}.deb`),
  ]);
}
