/**
 * Installs the npm package from its tarball and from Git, as an ordinary user whose PATH has no Go, QEMU or Debian
 * tools. It runs the lab from one installation, and checks that the other has the same files.
 */
import { mkdtempSync, readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { MemberListSchema } from '@quorate/core/api/cluster';
import { QUORATE_VERSION as VERSION } from '@quorate/core/version';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FIRST_HOST, findFreeBlock } from '../harness/addresses';
import { childEnv, repoRoot } from '../harness/paths';
import { type Child, createProcessGroup } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { StopWaitingError, waitFor } from '../harness/wait-for';

/** Without a build cache, the installation from Git builds the dashboard. */
const TIMEOUT_MS = 1_200_000;
/** No account needs to have this ID. */
const USER_ID = 54_321;
const isRoot = process.getuid?.() === 0;
const AS_USER = isRoot ? ['setpriv', `--reuid=${USER_ID}`, `--regid=${USER_ID}`, '--clear-groups'] : [];
/** The system's programs that the user has, apart from Node.js and npm. */
const PROGRAMS = 'sh env cat basename sed uname git setpriv nice';

const processes = createProcessGroup();
/** The user's home. It is not in the checkout, which the user may be unable to read. */
let home = '';
let registry = '';
let subnet = 0;

/** Runs a script in the checkout, as the user who runs the tests. */
const prepare = async (script: string): Promise<string> => {
  const command = ['bash', '--norc', '-euc', `cd "$0"; ${script}`, repoRoot()];
  const result = await runCommand(command, { env: childEnv({ DIR: home }), timeoutMs: TIMEOUT_MS });
  return expectSuccess(script, result).stdout.trim();
};

const userCommand = (folder: string, script: string) => ({
  command: [...AS_USER, 'sh', '-ec', `cd "$HOME/${folder}"; ${script}`],
  env: {
    // The dashboard's types require this variable, which a user does not set.
    NODE_ENV: undefined as never,
    HOME: home,
    PATH: path.join(home, 'bin'),
    NODE_EXTRA_CA_CERTS: process.env['TEST_HOST_CA_CERTS'],
    TURBO_CACHE_DIR: path.join(home, 'build-cache'),
    npm_config_registry: registry,
    npm_config_update_notifier: 'false',
  },
});

/** Runs a script as the ordinary user, in a folder of that user's home. */
const tryAsUser = (folder: string, script: string) => {
  const { command, env } = userCommand(folder, script);
  return runCommand(command, { env, timeoutMs: TIMEOUT_MS });
};
const runAsUser = async (folder: string, script: string) =>
  expectSuccess(script, await tryAsUser(folder, script)).stdout;

const startAsUser = (name: string, script: string): Child =>
  processes.start({
    ...userCommand('tarball', script),
    logFile: path.join(home, `${name}.log`),
    deathSignal: 'SIGKILL',
  });

const waitWhileRunning = (child: Child, isReady: () => boolean | Promise<boolean>) =>
  waitFor(
    () => {
      if (child.exit() !== null) throw new StopWaitingError(`the program exited:\n${child.output()}`);
      return isReady();
    },
    { timeoutMs: 240_000, description: 'the program to start' },
  );

const listInstalledFiles = (folder: string): string[] =>
  readdirSync(path.join(home, folder, 'node_modules/quorate'), { recursive: true, encoding: 'utf8' }).sort();

beforeAll(async () => {
  home = realpathSync(mkdtempSync(path.join(tmpdir(), 'quorate-npm-')));
  registry = await prepare('npm config get registry');
  subnet = await findFreeBlock({ block: 13, first: FIRST_HOST, count: 4, wholeLoopback: true });
  await prepare('node scripts/package.mjs --only npm --out "$DIR/packages"');
  // The repository has one commit with the working tree, including its uncommitted changes.
  await prepare(`
    export GIT_DIR="$DIR/clone" GIT_WORK_TREE=.
    git init --quiet; git add --all
    git -c user.name=test -c user.email=test@example.com commit --quiet --no-gpg-sign -m test
    git config --unset core.worktree; git config core.bare true`);
  // Node.js, npm and etcd are copied, because they may be in a directory that only root can read.
  await prepare(`
    mkdir "$DIR"/{bin,etcd,tarball,git,build-cache}
    for name in ${PROGRAMS}; do ln -s "$(command -v $name)" "$DIR/bin/"; done
    cp "$(node -p process.execPath)" "$DIR/bin/node"
    cp -RL "$(dirname "$(realpath "$(command -v npm)")")/.." "$DIR/npm"
    for name in npm npx; do ln -s ../npm/bin/$name-cli.js "$DIR/bin/$name"; done
    for name in etcd etcdctl etcdutl; do cp -L "$(command -v $name)" "$DIR/etcd/"; done`);
  // The caches only save time. npm never changes a content file, so those are linked and keep their owner.
  await prepare(`
    cache="$(dirname "$(git rev-parse --git-common-dir)")/.turbo/cache"
    for hash in $(grep -ohP '(?<="hash":")\\w+' .quorate/setup/build-*.json); do
      cp "$cache/$hash"* "$DIR/build-cache/" || true
    done
    cache="$(npm config get cache)/_cacache"
    mkdir -p "$DIR/.npm/_cacache"
    if cp -Rl "$cache/content-v2" "$DIR/.npm/_cacache/"; then cp -R "$cache/index-v5" "$DIR/.npm/_cacache/"; fi`);
  if (isRoot)
    await prepare(`find "$DIR" \\( -type d -o ! -path '*/content-v2/*' \\) -exec chown -h ${USER_ID}:${USER_ID} {} +`);
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.killAll();
  rmSync(home, { recursive: true, force: true, maxRetries: 10 });
});

describe('the npm package', { timeout: TIMEOUT_MS }, () => {
  it.each([
    ['tarball', `--offline "$HOME/packages/quorate-${VERSION}.tgz"`],
    ['git', '--prefer-offline "git+file://$HOME/clone"'],
  ])('installs from the %s with its three commands and no dependencies', async (folder, source) => {
    await runAsUser(folder, `npm install --no-audit ${source}`);
    const modules = path.join(home, folder, 'node_modules');
    expect(readdirSync(modules).filter((name) => !name.startsWith('.'))).toEqual(['quorate']);
    for (const name of ['quorated', 'quorate'])
      expect(await runAsUser(folder, `npx --no ${name} -- --version`)).toContain(VERSION);
    expect(await runAsUser(folder, 'npx --no quorate-lab -- --help')).toContain('Usage: npx quorate-lab');
    expect(listInstalledFiles(folder)).toEqual(expect.arrayContaining(['LICENSE', 'THIRD-PARTY-LICENSES.txt']));
  });

  it('has the same programs in both installations', async () => {
    // The dashboard's file names contain the ID of its build.
    const compare = 'diff -r --exclude=package.json --exclude=out "$DIR"/{tarball,git}/node_modules/quorate';
    expect(await prepare(compare)).toBe('');
    const listPages = (folder: string) => listInstalledFiles(folder).filter((file) => file.endsWith('/index.html'));
    expect(listPages('git')).toEqual(listPages('tarball'));
    expect(listInstalledFiles('git')).toContain('apps/web/package.json');
  });

  it('runs a lab with the dashboard, three voters, a job and a verified cluster backup', async () => {
    const installed = listInstalledFiles('tarball');
    const lab = startAsUser('lab', `PATH="$HOME/etcd:$PATH" exec node_modules/.bin/quorate-lab --subnet ${subnet}`);
    // SIGKILL would end only the script that has started the lab.
    onTestFinished(async () => void (await lab.stop({ graceMs: 120_000 })), 150_000);
    await waitWhileRunning(lab, () => lab.output().includes('The cluster started'));
    expect(lab.output()).toContain('to run VMs, install QEMU');

    const url = `http://127.0.${subnet}.${FIRST_HOST}:8080`;
    const script = /src="\.(\/_next\/[^"]+\.js)"/.exec(await (await fetch(url)).text())?.[1];
    expect((await fetch(`${url}${script}`)).headers.get('content-type')).toContain('javascript');

    const quorate = (args: string) => runAsUser('tarball', `.quorate/lab-${subnet}/bin/quorate ${args}`);
    const { members } = MemberListSchema.parse(JSON.parse(await quorate('cluster member list --json')));
    expect(members.map(({ role }) => role)).toEqual(['voter', 'voter', 'voter']);
    await quorate(`job enqueue command.run --payload '{"command": "/bin/echo", "args": ["Hello"]}' --wait`);
    await quorate('cluster backup create --wait');
    const name = /quorate-\S+\.db\S*/.exec(await quorate('cluster backup list'))?.[0];
    await quorate(`cluster backup verify ${name} --wait`);

    expect(await lab.stop({ graceMs: 120_000 })).toEqual({ code: 0, signal: null });
    expect(listInstalledFiles('tarball')).toEqual(installed);
  });

  it("runs the daemon with the lab's etcd, and says how to get one in another folder", async () => {
    const host = `127.0.${subnet}.${FIRST_HOST + 3}`;
    const config = {
      data_dir: path.join(home, 'data'),
      etcd: { peer_url: `https://${host}:2380`, client_url: `https://${host}:2379` },
      listeners: { public: { address: `${host}:8080`, tls: 'off' }, replica: { address: `${host}:8443` } },
    };
    writeFileSync(path.join(home, 'quorate.yaml'), JSON.stringify(config));
    const serve = 'exec node_modules/.bin/quorated serve --config "$HOME/quorate.yaml"';
    expect((await tryAsUser('git', serve)).stderr).toContain('run "npx quorate-lab"');

    const daemon = startAsUser('daemon', serve);
    await waitWhileRunning(daemon, async () => (await fetch(`http://${host}:8080/readyz`)).ok);
    expect(await daemon.stop()).toEqual({ code: 0, signal: null });
  });
});
