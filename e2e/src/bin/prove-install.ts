// `npm run prove:install` tests installation, joins, upgrades and removal on Debian hosts with a real systemd, and with
// Docker Compose. It prints each step with its duration and result.
import { cpSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { QUORATE_VERSION } from '@quorate/core/version';
import {
  expectBundledNode,
  expectVersion,
  findRunningNode,
  firstLine,
  type Hosts,
  installBundledNode,
  runInstallCommand,
  runUpgrade,
  testJoinRollback,
  testVirtualIpFailover,
  upgradeRuntime,
  WAIT_MS,
  waitForUpgradeState,
  waitForVoters,
} from '../checks/install-steps';
import { checkNetworksUnderSystemd, type NetworkHosts } from '../checks/networks-under-systemd';
import { checkUpgradeUnderSystemd, type UpgradeHosts } from '../checks/upgrade-under-systemd';
import { checkVmsUnderSystemd } from '../checks/vms-under-systemd';
import { startContainerEngine } from '../harness/container-engine';
import { buildPackages, repackWithVersion } from '../harness/packages';
import { repoRoot } from '../harness/paths';
import {
  buildHostImage,
  checkSystemdHostsSupport,
  createSystemdHosts,
  type SystemdHost,
} from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { buildLinux } from '../lab/lab-vms';

const HELP = `npm run prove:install [-- OPTIONS] [SYSTEM…]: Test installation, joins, upgrades and removal with systemd and in containers.

  SYSTEM          A Debian suite, "compose", or "machines[:SUITE]" or "networks[:SUITE]" to test VMs or their networks under systemd
                  (default: bookworm trixie compose machines networks)
                  With --from, "upgrade[:SUITE]" upgrades a 0.3.2 cluster with running VMs, and also runs by default.
  --from DIR      Start with the packages of an earlier release in DIR, and upgrade the cluster.
  --packages DIR  Use the packages in DIR instead of building new packages.
  --docker DIR    Keep Docker's images and build cache in DIR for the next run.
`;

const NEXT_VERSION = '90.0.0';
const BROKEN_VERSION = '91.0.0';
/** Code that makes a repacked release exit as soon as the daemon starts. */
const FAILING_PRELUDE = "if (process.argv.includes('serve')) process.exit(78);";
/** The highest accepted score from `systemd-analyze security`. A score of 10 means no protection. */
const MAX_EXPOSURE = 2.5;
/** The expected maximum duration of a join with the install command. */
const EXPECTED_JOIN_MS = 10_000;
const BUILD_MS = 1_800_000;

const log = (line: string): void => void process.stdout.write(`${line}\n`);

const main = async (): Promise<number> => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      from: { type: 'string' },
      packages: { type: 'string' },
      docker: { type: 'string' },
      help: { type: 'boolean', short: 'h' },
    },
  });
  const skipReason = values.help ? HELP : await checkSystemdHostsSupport();
  if (skipReason !== null) {
    log(skipReason);
    return values.help ? 0 : 69;
  }
  const packages = path.resolve(values.packages ?? (await buildPackages(log)));
  const archive = (name: string) => path.join(packages, `quorate-${name}.tar.gz`);
  await repackWithVersion(packages, { version: NEXT_VERSION, to: archive(NEXT_VERSION), hasNode: true });
  await repackWithVersion(packages, {
    version: BROKEN_VERSION,
    to: archive(BROKEN_VERSION),
    prelude: FAILING_PRELUDE,
    hasNode: true,
  });
  await repackWithVersion(packages, { version: QUORATE_VERSION, to: archive('broken'), prelude: FAILING_PRELUDE });
  if (values.from !== undefined) cpSync(values.from, path.join(packages, 'former'), { recursive: true });
  const hasPreviousRelease = values.from !== undefined;
  for (const system of positionals.length === 0
    ? ['bookworm', 'trixie', 'compose', 'machines', 'networks', ...(hasPreviousRelease ? ['upgrade'] : [])]
    : positionals) {
    if (system.startsWith('machines')) await testVms(system.split(':')[1] ?? 'bookworm', packages);
    else if (/^(networks|upgrade)/.test(system)) await testLinuxGuests(system, packages);
    else
      await (system === 'compose'
        ? testCompose(packages, values.docker && path.resolve(values.docker))
        : testDebian(system, packages, hasPreviousRelease));
  }
  return 0;
};

/** Removes the current hosts or containers when the program is interrupted. */
let cleanUp = async (): Promise<void> => undefined;
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void cleanUp().finally(() => process.exit(130)));

/** Runs one step, and prints its duration, its label and the text that it returns. */
const step = async (label: string, action: () => Promise<string>): Promise<void> => {
  const startedAtMs = performance.now();
  const result = await action();
  log(`  ${((performance.now() - startedAtMs) / 1_000).toFixed(1).padStart(6)} s  ${label}: ${result}`);
};

const testCompose = async (packages: string, dockerDir: string | undefined): Promise<void> => {
  log('\nCompose');
  const { runOrThrow, buildBaseImage, close } = await startContainerEngine(dockerDir);
  cleanUp = close;
  const quorate = (command: string) => runOrThrow(`compose exec -T quorate-2 quorate ${command}`);
  const waitForHealthyCluster = async (): Promise<string> => {
    await runOrThrow(
      'for port in 8081 8082 8083; do until curl -fsk https://127.0.0.1:$port/readyz; do sleep .3; done; done',
    );
    const poll = async () => /.*3 of 3 voters.*/.exec(await quorate('cluster status'))?.[0] ?? null;
    return waitFor(poll, { timeoutMs: WAIT_MS, everyMs: 200, description: 'the cluster to have three voters' });
  };
  const waitForLog = (pattern: RegExp): Promise<RegExpExecArray> =>
    waitFor(async () => pattern.exec(await runOrThrow('compose logs --no-color quorate-1')), {
      timeoutMs: WAIT_MS,
      everyMs: 1_000,
      description: `${pattern} in the log`,
    });
  try {
    await runOrThrow('compose down --volumes');
    await step('build a local base image', async () => {
      await buildBaseImage({ debianImage: await buildHostImage(log), packages });
      return 'built';
    });
    await step('"compose up" builds the image, one replica creates the cluster, and two join', () =>
      runOrThrow('compose up -d --build', { timeoutMs: BUILD_MS }).then(waitForHealthyCluster),
    );
    await step('sign in with the URL and password from the log', async () => {
      const [, url, password] = await waitForLog(/Dashboard: (\S+).*?Password: +(\S+)/s);
      const body = JSON.stringify({ userName: 'admin', password });
      await runOrThrow(`curl -fsSk ${url}/ | grep -qi '<html'`);
      await runOrThrow(
        `curl -fsSk -H 'origin: ${url}' -H 'content-type: application/json' -d '${body}' ${url}/trpc/session.signIn`,
      );
      return `${url}, with ${firstLine(await runOrThrow('compose exec -T quorate-1 etcd --version'))}`;
    });
    await step('create a backup', async () => firstLine(await quorate('backup create --wait')));
    await step('kill and start all containers', () =>
      runOrThrow('compose kill; compose start').then(waitForHealthyCluster),
    );
    await step('remove and recreate all containers', () =>
      runOrThrow('compose down; compose up -d').then(waitForHealthyCluster),
    );
    await step('a later start keeps the password', async () => (await waitForLog(/Password: +already set/))[0]);
    await step('replace the containers one at a time', async () => {
      for (const name of ['quorate-3', 'quorate-2', 'quorate-1'])
        await runOrThrow(`compose up -d --no-deps --force-recreate ${name}`).then(waitForHealthyCluster);
      await quorate('user list | grep admin');
      return firstLine(await quorate(`--version | grep -F ${QUORATE_VERSION}`));
    });
    await step('remove the containers and volumes', () =>
      runOrThrow('compose down --volumes; [ -z "$(docker ps -aq; docker volume ls -q)" ]; printf "nothing is left"'),
    );
  } finally {
    await close();
  }
};

const testDebian = async (suite: string, packages: string, hasPreviousRelease: boolean): Promise<void> => {
  log(`\nDebian ${suite}`);
  const { hosts, close } = await createSystemdHosts(3, log, { suite, packages });
  cleanUp = close;
  try {
    await testInstallation(hosts as unknown as Hosts, hasPreviousRelease);
    await testUpgradesAndRemoval(hosts as unknown as Hosts, hasPreviousRelease);
  } finally {
    await close();
  }
};

const testVms = async (suite: string, packages: string): Promise<void> => {
  log(`\nVMs on Debian ${suite}`);
  const { hosts, close } = await createSystemdHosts(2, log, { suite, packages, areNodes: true });
  cleanUp = close;
  try {
    await checkVmsUnderSystemd(hosts as [SystemdHost, SystemdHost], step);
  } catch (error) {
    for (const host of hosts) log((await host.run('journalctl --lines 40 --output cat')).stdout);
    throw error;
  } finally {
    await close();
  }
};

const testLinuxGuests = async (system: string, packages: string): Promise<void> => {
  const [scenario, suite = 'bookworm'] = system.split(':');
  const isUpgrade = scenario === 'upgrade';
  log(`\n${isUpgrade ? 'Upgrade with running VMs' : 'Networks'} on Debian ${suite}`);
  const problem = await buildLinux(new AbortController().signal);
  if (problem !== null) throw new Error(problem);
  const volumes = [`${repoRoot()}/.quorate/tools/tiny-linux.qcow2:/tiny-linux.qcow2:ro`];
  const { hosts, close } = await createSystemdHosts(isUpgrade ? 4 : 3, log, {
    suite,
    packages,
    volumes,
    areNodes: true,
  });
  cleanUp = close;
  try {
    if (isUpgrade) await checkUpgradeUnderSystemd(hosts as UpgradeHosts, step);
    else await checkNetworksUnderSystemd(hosts as NetworkHosts, step);
  } catch (error) {
    for (const host of hosts) log((await host.run("journalctl --unit 'quorate*' --lines 40 --output cat")).stdout);
    throw error;
  } finally {
    await close();
  }
};

/**
 * Creates a cluster on three hosts, and tests backups and reboots. If `hasPreviousRelease` is true, the cluster starts
 * on the release from `--from`.
 */
const testInstallation = async (hosts: Hosts, hasPreviousRelease: boolean): Promise<void> => {
  const [first, second, third] = hosts;
  const folder = hasPreviousRelease ? '/packages/former' : '/packages';
  await step('install both packages on the first host and start the service', async () => {
    const summary = await first.runOrThrow(
      'apt-get install --simulate /packages/quorate*.deb | grep "newly installed"',
      {
        timeoutMs: WAIT_MS,
      },
    );
    if (!summary.includes(' 2 newly installed')) throw new Error(`apt would install other packages too: ${summary}`);
    await first.runOrThrow(`dpkg -i ${folder}/quorate*.deb && systemctl start quorated`, { timeoutMs: WAIT_MS });
    return firstLine(await first.runOrThrow('quorate cluster status'));
  });
  await step('systemd-analyze security', async () => {
    const exposure = Number(
      /level for quorated\.service: ([\d.]+)/.exec(
        await first.runOrThrow('systemd-analyze security --no-pager quorated'),
      )?.[1] ?? Number.NaN,
    );
    if (!(exposure <= MAX_EXPOSURE))
      throw new Error(`the exposure score of the service is ${exposure}, which exceeds ${MAX_EXPOSURE}`);
    return String(exposure);
  });
  await second.runOrThrow(`dpkg -i ${folder}/quorate-runtime*.deb`, { timeoutMs: WAIT_MS });
  if (!hasPreviousRelease)
    await step('the install command fails when the cluster rolls back the join', () => testJoinRollback(first, second));
  await step('run the install command on a host that has Node.js and etcd', async () => {
    const startedAtMs = performance.now();
    await runInstallCommand(first, second);
    await waitForVoters(first, 2);
    const durationMs = performance.now() - startedAtMs;
    // The duration also depends on the hardware, so a slow join is reported but does not fail the test.
    return `a voter after ${(durationMs / 1_000).toFixed(1)} s${durationMs > EXPECTED_JOIN_MS ? `, MORE THAN ${EXPECTED_JOIN_MS / 1_000} s` : ''}`;
  });
  await step('run the install command on a host without packages', async () => {
    await runInstallCommand(first, third);
    await waitForVoters(first, 3);
    return firstLine(await first.runOrThrow('quorate cluster status'));
  });
  await step('change the backup directory and create a backup', async () => {
    await first.runOrThrow('quorate backup policy set --yes --dir /var/backups/quorate');
    const backupOutput = await first.runOrThrow('quorate backup create --wait', { timeoutMs: WAIT_MS });
    return `${firstLine(backupOutput)}; on the disk: ${(await first.runOrThrow('ls /var/backups/quorate')).split('\n')[0]}`;
  });
  await step('one host reboots, another loses its power', async () => {
    await second.reboot();
    await waitForVoters(first, 3);
    await third.powerCut();
    await third.boot();
    await waitForVoters(first, 3);
    return 'three voters again';
  });
};

/** Tests upgrades, rollbacks and the virtual IP on the installed cluster, and then uninstalls Quorate. */
const testUpgradesAndRemoval = async (hosts: Hosts, hasPreviousRelease: boolean): Promise<void> => {
  const [first, second, third] = hosts;
  if (hasPreviousRelease)
    await step(
      'upgrade from the earlier release, with packages on the first host and an upload for the other hosts',
      async () => {
        // The upload uses the CLI of 0.3.2, in which the command is named "give".
        await first.runOrThrow(
          `quorate upgrade give /packages/quorate-${QUORATE_VERSION}.tar.gz && dpkg -i /packages/quorate*.deb`,
          { timeoutMs: WAIT_MS },
        );
        const result = await runUpgrade(first, '');
        for (const host of hosts) await expectVersion(host, QUORATE_VERSION);
        // Install the new unit file, as docs/guides/upgrade.md describes.
        for (const host of [second, third])
          await host.runOrThrow(
            'install -m 0644 /usr/lib/quorate-upgrades/current/quorated.service /etc/systemd/system/ && systemctl daemon-reload',
          );
        return result;
      },
    );
  if (hasPreviousRelease)
    await step('the remedy for RUNTIME_END_OF_LIFE replaces Node.js on the other hosts', () =>
      installBundledNode([second, third]),
    );
  if (hasPreviousRelease)
    await step('install the runtime package on the other hosts and upgrade etcd during writes', () =>
      upgradeRuntime(hosts),
    );
  await step('"node enable" without a package mirror', async () => {
    const { code, stderr } = await first.run('quorated node enable', { timeoutMs: WAIT_MS });
    if (code === 0 || !stderr.includes('--no-install-recommends'))
      throw new Error(`the command exited with status ${code}: ${stderr}`);
    return firstLine(stderr);
  });
  await step('configure a virtual IP and kill its holder', () => testVirtualIpFailover(hosts));
  await step('a release that does not start is rolled back together with its Node.js', async () => {
    const before = await Promise.all(hosts.map(findRunningNode));
    await first.runOrThrow(`quorate upgrade upload /packages/quorate-${BROKEN_VERSION}.tar.gz`, { timeoutMs: WAIT_MS });
    await first.runOrThrow('quorate upgrade start --yes --no-wait --no-snapshot');
    const message = await waitForUpgradeState(first, 'stopped');
    await waitForVoters(first, 3);
    for (const host of hosts) await expectVersion(host, QUORATE_VERSION);
    const after = await Promise.all(hosts.map(findRunningNode));
    if (after.join() !== before.join())
      throw new Error(`the hosts ran ${before.join(', ')}, and now run ${after.join(', ')}`);
    return `${message}; all run ${QUORATE_VERSION}, with ${after.join(', ')} as before`;
  });
  await step('manually install a broken build of the running version', async () => {
    const { code, stderr } = await first.run('quorated install /packages/quorate-broken.tar.gz', {
      timeoutMs: 2 * WAIT_MS,
    });
    if (code === 0) throw new Error('the broken build was accepted');
    await waitForVoters(first, 3);
    return firstLine(stderr);
  });
  await step('upload and install a release with a bundled Node.js', async () => {
    await first.runOrThrow(`quorate upgrade upload /packages/quorate-${NEXT_VERSION}.tar.gz`, { timeoutMs: WAIT_MS });
    const result = await runUpgrade(first, '');
    for (const host of hosts) await expectVersion(host, NEXT_VERSION);
    const nodes = await Promise.all(hosts.map((host) => expectBundledNode(host, NEXT_VERSION)));
    return `${result}; ${nodes.join(', ')}`;
  });
  await step('a release without Node.js keeps the bundled one', async () => {
    await third.runOrThrow(`quorated install /packages/quorate-${QUORATE_VERSION}.tar.gz`, { timeoutMs: 2 * WAIT_MS });
    return expectBundledNode(third, QUORATE_VERSION);
  });
  await step('uninstall from all hosts', async () => {
    await third.runOrThrow(
      `quorated uninstall --purge --yes${hasPreviousRelease ? ' && dpkg --purge quorate-runtime' : ''}`,
      {
        timeoutMs: WAIT_MS,
      },
    );
    await second.runOrThrow(
      'quorated uninstall --purge --yes && test -x /usr/lib/quorate-runtime/bin/etcd && dpkg --purge quorate-runtime',
      { timeoutMs: WAIT_MS },
    );
    await first.runOrThrow('dpkg --purge quorate quorate-runtime', { timeoutMs: WAIT_MS });
    const leftovers = await Promise.all(
      hosts.map((host) =>
        host.runOrThrow('ls -d /etc/quorate /var/lib/quorate /usr/lib/quorate* /usr/bin/quorate* 2> /dev/null || true'),
      ),
    );
    if (leftovers.some((text) => text.trim() !== ''))
      throw new Error(`the uninstallation left files behind: ${leftovers.join(' ')}`);
    return 'nothing is left';
  });
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
