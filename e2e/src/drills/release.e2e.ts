/** Runs `npm run release` without the ISO, and verifies its files with apt, gpgv, sha256sum and OpenTofu. */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION as VERSION } from '@quorate/core/version';
import { APT_PREFERENCES } from '@quorate/host/service/apt';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { writePrivateState } from '../../../scripts/lib/apt.mjs';
import { createTemporaryKey } from '../../../scripts/lib/signing-key.mjs';
import { childEnv, repoRoot, testDir } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { openWorkspace } from './opentofu-commands';

type Sbom = { components: { name: string; version: string; purl: string }[]; dependencies: Dependency[] };
type Dependency = { ref: string; dependsOn: string[] };

const BUILD_TIMEOUT_MS = 1_800_000;
const ARCHITECTURE = process.arch === 'x64' ? 'amd64' : process.arch;
const PROVIDER = `terraform-provider-quorate_${VERSION}`;
const PROVIDER_ARCHIVE = `${PROVIDER}_linux_${ARCHITECTURE}.zip`;
const LICENSES = 'THIRD-PARTY-LICENSES.txt';

const dir = testDir('release');
const out = path.join(dir, 'out');
const inDir = (name: string) => path.join(dir, name);
/** The script sees this checkout through a temporary Git directory, in which the test can commit and tag. */
const gitEnv = { GIT_DIR: inDir('git'), GIT_WORK_TREE: repoRoot() };

const start = (script: string, cwd: string, env = {}) =>
  runCommand(['bash', '--norc', '-eo', 'pipefail', '-c', `cd "$0"; ${script}`, cwd], {
    env: childEnv({ LC_ALL: 'C', ...env }),
    timeoutMs: BUILD_TIMEOUT_MS,
  });
const run = async (script: string, cwd = out, env = {}) => expectSuccess(script, await start(script, cwd, env)).stdout;
const git = (args: string) => run(`git -c user.name=test -c user.email=test@example.com ${args}`, repoRoot(), gitEnv);
const release = (key: string) =>
  start(`node scripts/release.mjs --no-iso --platforms linux_${ARCHITECTURE} --out "$OUT"`, repoRoot(), {
    ...gitEnv,
    OUT: out,
    RELEASE_SIGNING_KEY: readFileSync(inDir(key), 'utf8'),
  });
const listDebs = () => readdirSync(out).filter((name) => name.endsWith('.deb'));
const readSbom = (name: string) => JSON.parse(readFileSync(path.join(out, name), 'utf8')) as Sbom;

/** Returns the npm packages that the source maps of a build name, including those inside another package's bundle. */
const listMappedPackages = (dist: string): string[] =>
  readdirSync(path.join(repoRoot(), dist))
    .filter((name) => name.endsWith('.map'))
    .flatMap((name) => JSON.parse(readFileSync(path.join(repoRoot(), dist, name), 'utf8')).sources as string[])
    .flatMap((source) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(source)?.[1] ?? []);

/** Unpacks a copy of the repository, and returns an apt that has only this source and trusts only `key`. */
const openApt = async (key = 'public.asc') => {
  const home = mkdtempSync(inDir('apt-'));
  await run(`mkdir repository debs; tar -C repository -xf ../out/quorate-${VERSION}-apt-repository.tar`, home);
  writePrivateState({ dir: home, mirror: `copy:${home}/repository`, suite: 'stable', keyring: inDir(key) });
  return { home, apt: (args: string) => start(`apt-get -q -c ../apt.conf ${args}`, path.join(home, 'debs')) };
};

beforeAll(async () => {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const { secretKey, publicKey } = await createTemporaryKey();
  writeFileSync(inDir('secret.asc'), secretKey);
  writeFileSync(inDir('public.asc'), publicKey);
  writeFileSync(inDir('other.asc'), (await createTemporaryKey()).publicKey);
  for (const args of ['init', 'add --all', 'commit --no-gpg-sign -m test', `tag v${VERSION}`]) await git(args);
});
afterAll(() => rmSync(dir, { recursive: true, force: true }));

describe('the release script', () => {
  it.each([
    { problem: 'another tag', change: `tag -d v${VERSION}`, undo: `tag v${VERSION}`, error: 'does not have the tag' },
    { problem: 'a changed file', change: 'rm --cached LICENSE', undo: 'add LICENSE', error: 'uncommitted changes' },
  ])('rejects a commit with $problem', async ({ change, undo, error }) => {
    await git('tag --force v0.0.1');
    await git(change);
    const result = await release('secret.asc');
    await git(undo);
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(error) });
    expect(existsSync(out)).toBe(false);
  });

  it('rejects a key that cannot sign before it builds anything', async () => {
    const { code, stdout, stderr } = await release('public.asc');
    expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('must be one secret OpenPGP key') });
    expect(stdout).not.toContain('packaging');
  });
});

describe('a release', () => {
  let log = '';
  beforeAll(async () => {
    const { stdout, stderr } = expectSuccess('npm run release', await release('secret.asc'));
    log = stdout + stderr;
  }, BUILD_TIMEOUT_MS);

  it('has signed checksums of all files', async () => {
    const verified = (await run('sha256sum --check --strict SHA256SUMS')).match(/^.*(?=: OK$)/gm) ?? [];
    expect([...verified, 'SHA256SUMS', 'SHA256SUMS.asc'].sort()).toEqual(readdirSync(out).sort());
    await run('cmp quorate-archive-keyring.asc ../public.asc');
    await run('for key in public other; do gpg --no-options --dearmor < $key.asc > $key.gpg; done', dir, {
      GNUPGHOME: dir,
    });
    await run('gpgv --keyring ../public.gpg SHA256SUMS.asc SHA256SUMS');
    await run(`gpgv --keyring ../public.gpg ${PROVIDER}_SHA256SUMS{.sig,}; sha256sum --check ${PROVIDER}_SHA256SUMS`);
    expect((await start('gpgv --keyring ../other.gpg SHA256SUMS.asc SHA256SUMS', out)).code).not.toBe(0);
  });

  it('does not reveal the secret key', async () => {
    const secretLine = readFileSync(inDir('secret.asc'), 'utf8').split('\n')[3] ?? '';
    expect(log).not.toContain(secretLine);
    expect(await start('grep -rlF -e "$LINE" .', out, { LINE: secretLine })).toMatchObject({ code: 1, stdout: '' });
  });

  it('has a repository from which apt downloads every package', async () => {
    const { home, apt } = await openApt();
    expect(await apt('update')).toMatchObject({ code: 0, stderr: '' });
    expectSuccess(
      'download',
      await apt(
        `download ${listDebs()
          .map((name) => name.split('_')[0])
          .join(' ')}`,
      ),
    );
    expect(listDebs()).toContain(`quorate-runtime_${VERSION}_${ARCHITECTURE}.deb`);
    expect(await run('sha256sum *.deb', path.join(home, 'debs'))).toBe(await run('sha256sum *.deb'));
  });

  it('has a repository that apt rejects with another key', async () => {
    const { apt } = await openApt('other.asc');
    expect(await apt('update')).toMatchObject({ code: 100, stderr: expect.stringContaining('is not signed') });
  });

  it('has a repository in which apt detects a modified package', async () => {
    const { home, apt } = await openApt();
    expectSuccess('update', await apt('update'));
    appendFileSync(path.join(home, `repository/pool/main/quorate_${VERSION}_all.deb`), 'x');
    expect(await apt('download quorate')).toMatchObject({
      code: 100,
      stderr: expect.stringMatching(/Hash Sum mismatch/),
    });
  });

  it('has a repository from which host updates install neither Quorate nor its runtime', async () => {
    const { home, apt } = await openApt();
    expectSuccess('update', await apt('update'));
    const packages = listDebs().map((file) => file.replace('.deb', '').split('_'));
    const status = packages.map(
      ([name, , architecture]) =>
        `Package: ${name}\nStatus: install ok installed\nVersion: 0.0.1\nArchitecture: ${architecture}\n`,
    );
    writeFileSync(path.join(home, 'state/status'), status.join('\n'));
    writeFileSync(path.join(home, 'preferences'), APT_PREFERENCES);
    const countCandidates = async (options: string) =>
      (await run(`apt-cache -c apt.conf ${options} policy '^quorate'`, home)).split(`Candidate: ${VERSION}`).length - 1;
    expect(await countCandidates('')).toBe(packages.length);
    expect(await countCandidates(`-o Dir::Etc::Preferences="$PWD/preferences"`)).toBe(0);
  });

  it('has a provider archive that OpenTofu installs and runs', async () => {
    const plugins = inDir('home/.terraform.d/plugins/quorate.internal/quorate/quorate');
    await run(`mkdir -p "$TO"; cp ${PROVIDER_ARCHIVE} "$TO"`, out, { TO: plugins });
    const workspace = openWorkspace(inDir('workspace'), { HOME: inDir('home') });
    workspace.configure({});
    await workspace.run('init');
    expect(await workspace.run('providers schema -json')).toContain('"quorate_vm"');
    expect(await run(`find . -name ${LICENSES} -exec cat {} +`, workspace.dir)).toContain('terraform-plugin-framework');
    expect(readSbom(`${PROVIDER}.cdx.json`).components.map(({ name }) => name)).toContain('google.golang.org/grpc');
  });

  it('has an SBOM with the shipped software and without the build tools', () => {
    const { components, dependencies } = readSbom(`quorate-${VERSION}.cdx.json`);
    const listNames = (part: string) =>
      components.flatMap(({ name, purl }) =>
        dependencies.some(({ ref, dependsOn }) => ref === `quorate/${part}` && dependsOn.includes(purl)) ? [name] : [],
      );
    const expected = {
      // The daemon embeds the S3 client in compressed form, so its source maps omit that package.
      daemon: ['fastify', '@aws-sdk/client-s3', ...listMappedPackages('apps/daemon/dist/lib')],
      cli: ['commander', ...listMappedPackages('apps/cli/dist')],
      client: ['@trpc/client'],
      lab: ['zod'],
      dashboard: ['react', 'next', 'tailwindcss', '@novnc/novnc', '@fontsource-variable/inter', 'lucide-react'],
      runtime: ['Node.js', 'etcd', 'go.etcd.io/bbolt', 'Go standard library'],
    };
    for (const [part, names] of Object.entries(expected))
      expect(listNames(part)).toEqual(expect.arrayContaining(names));
    expect(components.filter(({ name }) => /^(typescript|playwright|sharp|esbuild)$/.test(name))).toEqual([]);
  });

  it.each([
    [`dpkg-deb --fsys-tarfile quorate_*.deb | tar -xO ./usr/share/doc/quorate/${LICENSES}`, 'Mozilla Public License'],
    [`dpkg-deb --fsys-tarfile quorate-runtime_*.deb | tar -xO --wildcards '*/${LICENSES}'`, 'Node.js is licensed'],
    [`tar -xOf quorate-${VERSION}.tar.gz quorate/${LICENSES}`, 'SIL OPEN FONT LICENSE'],
    [`tar -xOf quorate_*_linux_*.tar.gz quorate/runtime/${LICENSES}`, 'Node.js is licensed'],
    [`tar -xOf quorate-${VERSION}.tgz package/${LICENSES}`, 'SIL OPEN FONT LICENSE'],
    [`tar -xOf quorate-client-*.tgz package/${LICENSES}`, 'pkg:npm/eventsource-parser@'],
    [`cat quorate-${VERSION}.licenses.txt`, 'pkg:golang/go.etcd.io/bbolt@'],
  ])('has license texts: %s', async (command, text) => {
    expect(await run(command)).toContain(text);
  });
});
