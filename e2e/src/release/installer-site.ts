/** The surroundings of the servers in the installer's test: the image, a LAN with DHCP and an apt repository, and SSH. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { buildAptRepository } from '../../../scripts/lib/apt-repository.mjs';
import { createTemporaryKey } from '../../../scripts/lib/signing-key.mjs';
import { launchBrowserOnLan } from '../harness/browser';
import { createNamespaces } from '../harness/namespaces';
import { childEnv, repoRoot, testDir } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { createBlankServer, SERVER_TIMEOUT_MS, type ServerSpec } from '../harness/real-hosts/blank-server';
import { expectSuccess, runCommand } from '../harness/run-command';

export type InstallerSite = Awaited<ReturnType<typeof createInstallerSite>>;
type RunOptions = { readonly enter?: readonly string[]; readonly timeoutMs?: number };

const BLOCK = 241;
export const SUBNET = `10.99.${BLOCK}`;
/** The address of the test on the LAN, which is also the gateway, the DHCP server and the apt repository. */
export const GATEWAY = `${SUBNET}.200`;
export const DHCP_LEASE = { macAddress: '52:54:00:77:00:02', address: `${SUBNET}.12` };
const BUILD_TIMEOUT_MS = 3_600_000;
const KEY_FILE = 'secret.asc';

/** Runs a script in a directory, after the command prefix `enter`. Returns its trimmed output. */
export const runIn = async (
  dir: string,
  script: string,
  { enter = [], timeoutMs = SERVER_TIMEOUT_MS }: RunOptions = {},
) => {
  const command = [...enter, 'sh', '-ec', `cd "$0"; ${script}`, dir];
  return expectSuccess(script, await runCommand(command, { env: childEnv(), timeoutMs })).stdout.trim();
};

/**
 * Builds the image in `dir/image`, with its packages and the secret key of its apt source. `TEST_ISO_DIR` keeps them
 * between runs, and the image is then built only if it is not there. Returns the path of the image.
 */
export const provideImage = async (dir: string): Promise<string> => {
  const imageDir = process.env['TEST_ISO_DIR'] ?? path.join(dir, 'image');
  const iso = path.join(imageDir, `quorate-${QUORATE_VERSION}-amd64.iso`);
  if (existsSync(iso)) return iso;
  mkdirSync(imageDir, { recursive: true });
  const { secretKey, publicKey } = await createTemporaryKey();
  writeFileSync(path.join(imageDir, KEY_FILE), secretKey);
  writeFileSync(path.join(dir, 'public.asc'), publicKey);
  const script = path.join(repoRoot(), 'scripts/package.mjs');
  const options = `--out ${imageDir} --iso --repository-url http://${GATEWAY}/ --repository-key public.asc`;
  await runIn(dir, `${process.execPath} ${script} ${options}`, { timeoutMs: BUILD_TIMEOUT_MS });
  return iso;
};

const buildRepository = async (imageDir: string, dir: string): Promise<void> => {
  const debs = readdirSync(imageDir).flatMap((file) => (file.endsWith('.deb') ? path.join(imageDir, file) : []));
  await buildAptRepository({ debs, dir, key: { secretKey: readFileSync(path.join(imageDir, KEY_FILE), 'utf8') } });
};

/** The directory keeps the consoles' logs until the next run. The caller must call `close`. */
export const createInstallerSite = async () => {
  const dir = testDir('installer');
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const iso = await provideImage(dir);
  await buildRepository(path.dirname(iso), path.join(dir, 'apt'));
  const group = createProcessGroup();
  const namespaces = await createNamespaces(group, { dir, count: 0, block: BLOCK });
  const enterLan = namespaces.enterOperator;
  /** Runs a script on the LAN, in the test's directory. */
  const run = (script: string) => runIn(dir, script, { enter: enterLan });
  const start = (program: string, args: readonly string[]) =>
    group.start({
      command: [...enterLan, program, ...args],
      env: childEnv(),
      logFile: path.join(dir, `${program}.log`),
      deathSignal: 'SIGKILL',
    });
  start('python3', ['-m', 'http.server', '80', '--directory', path.join(dir, 'apt')]);
  start('dnsmasq', [
    ...['--no-daemon', '--conf-file', '--port=0', '--leasefile-ro', `--dhcp-range=${SUBNET}.50,${SUBNET}.99`],
    `--dhcp-host=${DHCP_LEASE.macAddress},${DHCP_LEASE.address}`,
  ]);
  await run("ssh-keygen -q -t ed25519 -N '' -C test -f id");
  return {
    dir,
    iso,
    run,
    sshKey: await run('cat id.pub'),
    addServer: (spec: Pick<ServerSpec, 'name' | 'firmware' | 'macAddress'>) =>
      createBlankServer(group, { ...spec, dir: path.join(dir, spec.name), enterLan }),
    /** Returns a function that runs a script as root on an installed host, and returns its trimmed output. */
    connect:
      (address: string) =>
      async (script: string): Promise<string> => {
        const options = ['StrictHostKeyChecking=accept-new', `UserKnownHostsFile=${dir}/known_hosts`, 'BatchMode=yes'];
        const ssh = ['ssh', '-F', 'none', '-i', `${dir}/id`, ...options.map((option) => `-o${option}`)];
        const command = [...enterLan, ...ssh, `root@${address}`, `set -e; ${script}`];
        const result = await runCommand(command, { env: childEnv(), timeoutMs: SERVER_TIMEOUT_MS });
        return expectSuccess(script, result).stdout.trim();
      },
    /** Returns the path of a drive with the answer file, created as the guide describes. JSON is valid YAML. */
    createAnswerDrive: async (settings: object): Promise<string> => {
      writeFileSync(path.join(dir, 'quorate-install.yaml'), JSON.stringify(settings));
      await run('xorriso -as mkisofs -V QUORATE_CFG -R -o settings.iso quorate-install.yaml');
      return path.join(dir, 'settings.iso');
    },
    launchBrowser: () => launchBrowserOnLan(enterLan, dir),
    close: async (): Promise<void> => {
      await group.killAll();
      await namespaces.close();
      await runIn(dir, 'rm -rf image apt */*.raw');
    },
  };
};
