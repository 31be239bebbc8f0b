/** The surroundings of the servers in the installer's test: the image, a LAN with DHCP and an apt repository, and SSH. */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { buildAptRepository } from '../../../scripts/lib/apt-repository.mjs';
import { createTemporaryKey } from '../../../scripts/lib/signing-key.mjs';
import { chromiumPath, launchBrowser } from '../harness/browser';
import { createNamespaces } from '../harness/namespaces';
import { childEnv, repoRoot, testDir } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { createBlankServer, SERVER_TIMEOUT_MS, type ServerSpec } from '../harness/real-hosts/blank-server';
import { expectSuccess, runCommand } from '../harness/run-command';

export type InstallerSite = Awaited<ReturnType<typeof createInstallerSite>>;

const BLOCK = 241;
export const SUBNET = `10.99.${BLOCK}`;
/** The address of the test on the LAN, which is also the gateway, the DHCP server and the apt repository. */
export const GATEWAY = `${SUBNET}.200`;
export const DHCP_LEASE = { macAddress: '52:54:00:77:00:02', address: `${SUBNET}.12` };
const BUILD_TIMEOUT_MS = 3_600_000;

const dir = testDir('installer');
/** `TEST_ISO_DIR` keeps the image and its signing key between runs. The image is built only if it is not there. */
const imageDir = process.env['TEST_ISO_DIR'] ?? path.join(dir, 'image');

/** Builds the image, unless `TEST_ISO_DIR` has it, and a repository with its packages. */
const provideImage = async (run: (script: string, timeoutMs: number) => Promise<string>): Promise<string> => {
  const name = `quorate-${QUORATE_VERSION}-amd64.iso`;
  const keyFile = path.join(imageDir, 'secret.asc');
  mkdirSync(imageDir, { recursive: true });
  if (!readdirSync(imageDir).includes(name)) {
    const { secretKey, publicKey } = await createTemporaryKey();
    writeFileSync(keyFile, secretKey);
    writeFileSync(path.join(dir, 'public.asc'), publicKey);
    const repository = `--repository-url http://${GATEWAY}/ --repository-key public.asc`;
    const script = path.join(repoRoot(), 'scripts/package.mjs');
    await run(`${process.execPath} ${script} --out ${imageDir} --iso ${repository}`, BUILD_TIMEOUT_MS);
  }
  const debs = readdirSync(imageDir).flatMap((file) => (file.endsWith('.deb') ? path.join(imageDir, file) : []));
  await buildAptRepository({ debs, dir: path.join(dir, 'apt'), key: { secretKey: readFileSync(keyFile, 'utf8') } });
  return path.join(imageDir, name);
};

/** The directory keeps the consoles' logs until the next run. The caller must call `close`. */
export const createInstallerSite = async () => {
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const runWith = async (prefix: readonly string[], script: string, timeoutMs = SERVER_TIMEOUT_MS) => {
    const command = [...prefix, 'sh', '-ec', `cd "$0"; ${script}`, dir];
    return expectSuccess(script, await runCommand(command, { env: childEnv(), timeoutMs })).stdout.trim();
  };
  const iso = await provideImage((script, timeoutMs) => runWith([], script, timeoutMs));
  const group = createProcessGroup();
  const namespaces = await createNamespaces(group, { dir, count: 0, block: BLOCK });
  const enterLan = namespaces.enterOperator;
  /** Runs a script on the LAN, in the test's directory. */
  const run = (script: string) => runWith(enterLan, script);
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
    /** Launches a browser on the LAN that continues after certificate warnings. */
    launchBrowser: () => {
      const wrapper = path.join(dir, 'chromium');
      const script = `#!/bin/sh\nexec ${enterLan.join(' ')} ${chromiumPath()} --ignore-certificate-errors "$@"\n`;
      writeFileSync(wrapper, script, { mode: 0o755 });
      return launchBrowser(wrapper);
    },
    close: async (): Promise<void> => {
      await group.killAll();
      await namespaces.close();
      await runWith([], 'rm -rf image apt */*.raw');
    },
  };
};
