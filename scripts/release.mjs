// `npm run release`: builds and signs all files of a release from a tagged commit. It uploads nothing. See
// RELEASING.md.
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildAptRepository, publicKeyName } from './lib/apt-repository.mjs';
import { ensurePinnedEtcd } from './lib/etcd-release.mjs';
import { runInTerminal, runOrThrow } from './lib/exec.mjs';
import { switchToPinnedNode } from './lib/node.mjs';
import { root, stateDir } from './lib/paths.mjs';
import { SetupProblem } from './lib/problem.mjs';
import { buildProviderRelease, providerPlatforms } from './lib/provider-release.mjs';
import { writeChecksums } from './lib/publish-release.mjs';
import { nodeVersionWarning } from './lib/runtime.mjs';
import { printProblem, setup } from './lib/setup.mjs';
import { exportPublicKey, signFile } from './lib/signing-key.mjs';
import { listRuntimeSoftware } from './lib/third-party/shipped-software.mjs';

/** EX_USAGE from sysexits(3): the command line is invalid. */
const exitUsage = 64;
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const usage = `Usage: npm run release -- [OPTIONS]

  --signing-key FILE     The exported secret OpenPGP key. The default is the text of RELEASE_SIGNING_KEY.
                         If the key has a passphrase, set RELEASE_SIGNING_PASSPHRASE.
  --repository-url URL   Where you will serve the apt repository. Hosts that are installed from the ISO use it.
  --no-iso               Omit the ISO, which requires root.
  --platforms LIST       The platforms of the provider. The default is ${providerPlatforms.join()}.
  --out DIR              A directory that does not exist yet. The default is .quorate/releases/${version}.`;

const log = (line) => process.stdout.write(`release ${line}\n`);

const options = readArguments();
await switchToPinnedNode({ isPackaged: true });
try {
  const key = takeSigningKey(options.keyFile);
  await requireTaggedCommit();
  if (existsSync(options.outDir))
    throw new SetupProblem(`${options.outDir} already exists`, { detail: 'Delete it, or choose another with --out.' });
  if (options.hasIso && process.getuid() !== 0)
    throw new SetupProblem('building the ISO requires root', { detail: 'Run the command as root, or add --no-iso.' });
  await setup({ etcd: false, build: false, release: true }, { require: 'all' });
  const publicKey = await exportPublicKey(key);
  await buildRelease({ ...options, key, publicKey, etcd: await requirePinnedRuntime() });
  log(`${readdirSync(options.outDir).length} files are in ${options.outDir}`);
} catch (error) {
  printProblem(error);
  process.exitCode = 1;
}

function readArguments() {
  try {
    const { values } = parseArgs({
      options: {
        'signing-key': { type: 'string' },
        'repository-url': { type: 'string' },
        'no-iso': { type: 'boolean', default: false },
        platforms: { type: 'string', default: providerPlatforms.join() },
        out: { type: 'string', default: join(stateDir, 'releases', version) },
      },
    });
    const platforms = [...new Set(values.platforms.split(','))].sort();
    const unknown = platforms.find((platform) => !providerPlatforms.includes(platform));
    if (unknown !== undefined) throw new Error(`Unknown platform '${unknown}'`);
    const repositoryUrl = values['repository-url'];
    if (values['no-iso'] && repositoryUrl !== undefined) throw new Error('--repository-url applies only to the ISO');
    const keyFile = values['signing-key'];
    return { keyFile, repositoryUrl, hasIso: !values['no-iso'], platforms, outDir: resolve(values.out) };
  } catch (error) {
    process.stderr.write(`${error.message}\n${usage}\n`);
    process.exit(exitUsage);
  }
}

/** Reads the key, and removes the secrets from the environment so that the build tools do not inherit them. */
function takeSigningKey(keyFile) {
  const { RELEASE_SIGNING_KEY: text, RELEASE_SIGNING_PASSPHRASE: passphrase } = process.env;
  delete process.env.RELEASE_SIGNING_KEY;
  delete process.env.RELEASE_SIGNING_PASSPHRASE;
  if (keyFile === undefined && !text)
    throw new SetupProblem('a release requires a signing key', {
      detail: 'Pass --signing-key FILE, or set RELEASE_SIGNING_KEY.',
    });
  try {
    return { secretKey: keyFile === undefined ? text : readFileSync(keyFile), passphrase };
  } catch (error) {
    // The argument is not printed, because it could be the key instead of a file name.
    throw new SetupProblem(`the file of --signing-key cannot be read (${error.code})`, { cause: error });
  }
}

async function requireTaggedCommit() {
  const tags = (await runOrThrow('git', ['tag', '--points-at', 'HEAD'])).split('\n').filter(Boolean);
  if (!tags.includes(`v${version}`))
    throw new SetupProblem(`the version is ${version}, but this commit does not have the tag v${version}`, {
      detail: `Its tags are: ${tags.join(', ') || 'none'}. Check out the tag, or correct the version in package.json.`,
    });
  const changes = await runOrThrow('git', ['status', '--porcelain', '--untracked-files=normal']);
  if (changes !== '') throw new SetupProblem('the working tree has uncommitted changes', { detail: changes.trimEnd() });
}

/** Returns the pinned etcd. What `npm run package` only warns about is an error in a release. */
async function requirePinnedRuntime() {
  const etcd = await ensurePinnedEtcd({ log });
  const warning = nodeVersionWarning() ?? (await listRuntimeSoftware(etcd)).warning;
  if (warning !== undefined) throw new SetupProblem('this host cannot build a release', { detail: warning });
  return etcd;
}

/** Builds in a temporary directory, so that `outDir` exists only if the release is complete. */
async function buildRelease({ outDir, key, publicKey, platforms, ...packageOptions }) {
  mkdirSync(dirname(outDir), { recursive: true });
  const workDir = mkdtempSync(`${outDir}.partial-`);
  const dir = join(workDir, 'files');
  try {
    mkdirSync(dir);
    writeFileSync(join(dir, publicKeyName), publicKey);
    await buildPackages(dir, packageOptions);
    const builtAt = new Date(1000 * Number(await runOrThrow('git', ['log', '-1', '--format=%ct'])));
    await buildProviderRelease({ dir, version, platforms, builtAt, key, log });

    log('building the apt repository');
    const debs = readdirSync(dir).flatMap((name) => (name.endsWith('.deb') ? [join(dir, name)] : []));
    const repository = join(workDir, 'apt');
    await buildAptRepository({ debs, dir: repository, key });
    const archive = join(dir, `quorate-${version}-apt-repository.tar`);
    const tarOptions = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '--mode=u+rwX,go+rX,go-w'];
    await runOrThrow('tar', [...tarOptions, '-cf', archive, '-C', repository, '.']);

    rmSync(join(dir, 'SHA256SUMS'));
    const file = writeChecksums(dir, readdirSync(dir).sort());
    await signFile(key, { file, output: `${file}.asc`, format: 'detached' });
    renameSync(dir, outDir);
  } finally {
    rmSync(workDir, { recursive: true, force: true });
  }
}

async function buildPackages(dir, { etcd, hasIso, repositoryUrl }) {
  const args = ['--out', dir, ...(hasIso ? ['--iso'] : [])];
  if (repositoryUrl !== undefined)
    args.push('--repository-url', repositoryUrl, '--repository-key', join(dir, publicKeyName));
  else if (hasIso) log("without --repository-url, installed hosts have no apt source for Quorate's packages");
  // The package build prefers the etcd on the PATH.
  const env = { ...process.env, PATH: `${etcd.bin}${delimiter}${process.env.PATH}` };
  const script = join(root, 'scripts/package.mjs');
  const status = await runInTerminal(process.execPath, [script, ...args], { env, detached: false });
  if (status !== 0) throw new SetupProblem('the packages could not be built');
}
