// `npm run package`: builds the release files and their checksums. The build is reproducible: the same commit produces
// identical files.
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
import { packNpmPackage, prepareNpmPackage } from './lib/npm-package.mjs';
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

const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** The values of --only. */
const parts = {
  npm: { title: 'The npm package with the daemon, the CLI and the lab', needsRuntime: false },
  clients: { title: 'The CLI as one file, and the npm package quorate-client', needsRuntime: false },
  deb: { title: 'The Debian packages', needsRuntime: true },
  archives: { title: 'The archives for other distributions, with and without Node.js and etcd', needsRuntime: true },
  sbom: { title: 'The software bill of materials and the third-party licenses', needsRuntime: true },
};
const partLines = Object.entries(parts).map(([name, { title }]) => `  ${name.padEnd(10)} ${title}`);
const usage = `Usage: npm run package -- [OPTIONS]

Build the release files.

  --only PARTS            Build only these parts, separated by commas.
  --out DIR               The output directory. The default is .quorate/packages.
  --iso                   Also build the installer image, which requires root.
  --repository-url URL    With --iso, the apt repository from which installed hosts get upgrades.
  --repository-key FILE   The public key of that repository.
  --help                  Show this help.

Parts (npm and clients need no Go or Debian tools):
${partLines.join('\n')}`;

const log = (line) => process.stdout.write(`setup   ${line}\n`);

const options = readArguments();
const needsRuntime = [...options.parts].some((part) => parts[part].needsRuntime);
await switchToPinnedNode({ isPackaged: needsRuntime });
try {
  if (`${options.outDir}/`.startsWith(`${workDir}/`))
    throw new SetupProblem(`--out must not be in ${workDir}`, { detail: 'Every build deletes that directory.' });
  if (needsRuntime) requireTools();
  const aptSource = options.hasIso ? await prepareIso(options.repository, { log }) : undefined;
  if (needsRuntime) await requireSelfContainedNode();
  const etcd = needsRuntime ? await withSetupLock({ log, work: () => chooseEtcdToPack({ log }) }) : undefined;
  await setup({ etcd: false });
  rmSync(workDir, { recursive: true, force: true });
  mkdirSync(releaseDir, { recursive: true });
  const software = await listProgramSoftware();
  await makeNodePackages(software);
  if (needsRuntime) await makeSystemPackages(software, etcd);
  if (options.hasIso) await makeIso({ aptSource, etcdVersion: etcd.version });
  publish();
  for (const warning of needsRuntime ? [nodeVersionWarning(), etcd.warning] : []) {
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
        only: { type: 'string', multiple: true, default: Object.keys(parts) },
        out: { type: 'string', default: defaultOutDir },
        iso: { type: 'boolean', default: false },
        'repository-url': { type: 'string' },
        'repository-key': { type: 'string' },
        help: { type: 'boolean', short: 'h', default: false },
      },
    });
    if (values.help) {
      process.stdout.write(`${usage}\n`);
      process.exit(0);
    }
    const selected = new Set(values.only.flatMap((list) => list.split(',')));
    const unknown = [...selected].find((part) => !Object.hasOwn(parts, part));
    if (unknown !== undefined) throw new Error(`Unknown part '${unknown}'`);
    if (values.iso && !selected.has('deb')) throw new Error('--iso requires the part deb');
    const repository = { url: values['repository-url'], keyFile: values['repository-key'] };
    if (!values.iso && (repository.url ?? repository.keyFile) !== undefined)
      throw new Error('--repository-url and --repository-key require --iso');
    return { parts: selected, outDir: resolve(values.out), hasIso: values.iso, repository };
  } catch (error) {
    process.stderr.write(`${error.message}\n${usage}\n`);
    process.exit(exitUsage);
  }
}

function requireTools() {
  const missing = ['dpkg-deb', 'git', 'ldd', 'tar'].filter((tool) => which(tool) === undefined);
  if (missing.length === 0) return;
  throw new SetupProblem(`building the packages requires ${missing.join(', ')}`, {
    detail: 'Build them on Debian or Ubuntu, with git installed. "--only npm" and "docker build ." work on any system.',
  });
}

/** Builds the selected files that need only Node.js. */
async function makeNodePackages(software) {
  if (options.parts.has('npm')) {
    prepareNpmPackage(software);
    await packNpmPackage(join(releaseDir, `quorate-${version}.tgz`), join(workDir, 'npm'));
  }
  if (options.parts.has('clients')) {
    copyFileSync(join(root, 'apps/cli/dist/quorate.mjs'), join(releaseDir, 'quorate'));
    copyFileSync(join(root, 'apps/cli/dist/quorate-client.tgz'), join(releaseDir, `quorate-client-${version}.tgz`));
  }
}

/** Builds the selected files that contain or describe Node.js and etcd. */
async function makeSystemPackages(software, etcd) {
  log(`packaging Node.js ${nodeVersion} and etcd ${etcd.version} from ${etcd.bin}`);
  const [commit, builtAt] = (await run('git', ['log', '-1', '--format=%H %ct'])).trim().split(' ');
  // dpkg-deb reads this variable, and `tar` below uses it as the modification time.
  process.env.SOURCE_DATE_EPOCH = builtAt;
  const isDirty = (await run('git', ['status', '--porcelain', '--untracked-files=no'])) !== '';

  const program = join(workDir, 'quorate');
  const build = { version, commit: isDirty ? `${commit}, changed` : commit, node: nodeVersion, etcd: etcd.version };
  stageProgram(program, build, software);
  const runtime = join(workDir, 'runtime');
  const { components, warning } = await listRuntimeSoftware(etcd);
  if (warning !== undefined) process.stderr.write(`\nwarning: ${warning}\n`);
  stageRuntime(runtime, { node: process.execPath, etcdBin: etcd.bin, components });
  const architecture = (await run('dpkg', ['--print-architecture'])).trim();
  const runtimePackage = { name: 'quorate-runtime', architecture, etcdVersion: etcd.version };

  if (options.parts.has('deb')) {
    const deb = join(workDir, 'deb');
    stageInstallation(deb, program);
    mkdirSync(join(deb, 'etc/quorate'), { recursive: true });
    await makeDeb(deb, { name: 'quorate', architecture: 'all', etcdVersion: etcd.version });
    await makeDeb(runtime, runtimePackage);
  }
  if (options.parts.has('archives')) {
    await makeArchive(program, `quorate-${version}.tar.gz`);
    // The archive contains the package's preinst script.
    writeControlFiles(runtime, runtimePackage);
    stageBundledRuntime(program, runtime);
    await makeArchive(program, `quorate_${version}_linux_${architecture}.tar.gz`);
  }
  if (options.parts.has('sbom')) {
    const all = { ...software, runtime: components };
    writeFileSync(join(releaseDir, `quorate-${version}.cdx.json`), renderSbom({ name: 'quorate', version }, all));
    writeFileSync(join(releaseDir, `quorate-${version}.licenses.txt`), renderLicenses(Object.values(all).flat()));
  }
}

function publish() {
  const { outDir } = options;
  const isPartial = options.parts.size < Object.keys(parts).length;
  if (outDir === defaultOutDir) removePreviousRelease(outDir, { keptVersion: isPartial ? version : undefined });
  const files = publishRelease(releaseDir, outDir, { isPartial });
  rmSync(workDir, { recursive: true, force: true });
  process.stdout.write(`${files.join('\n')}\n`);
}

/** Only the image's hosts need the package quorate-appliance, so the other builds omit it. */
async function makeIso({ aptSource, etcdVersion }) {
  const appliance = join(workDir, 'appliance');
  stageAppliance(appliance);
  await makeDeb(appliance, { name: 'quorate-appliance', architecture: 'all', etcdVersion });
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

function writeControlFiles(dir, { name, architecture, etcdVersion }) {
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
}

async function makeDeb(dir, { name, architecture, etcdVersion }) {
  writeControlFiles(dir, { name, architecture, etcdVersion });
  await run('dpkg-deb', [
    '--root-owner-group',
    '-Zxz',
    '-z2',
    '--build',
    dir,
    join(releaseDir, `${name}_${version}_${architecture}.deb`),
  ]);
}
