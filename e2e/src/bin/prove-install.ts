// `npm run prove:install`: what happens to hosts from their first package to their last, on Debian with a real systemd. Prints each step, its time, and what was seen.
import { cpSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { QUORATE_VERSION } from '@quorate/core/version';
import { playMachines } from '../checks/machines-under-systemd';
import { startContainerEngine } from '../harness/container-engine';
import { makeOtherVersion, makePackages } from '../harness/packages';
import { createSystemdHosts, makeHostImage, type SystemdHost, systemdHostsObstacle } from '../harness/systemd-hosts';
import { GaveUp, waitFor } from '../harness/wait-for';

const HELP = `npm run prove:install [-- OPTIONS] [SYSTEM…]: installs, grows, upgrades and removes Quorate on hosts with a real systemd, and in containers

  SYSTEM          a suite of Debian, compose, or machines: virtual machines under systemd; machines:SUITE on that (default: bookworm trixie compose machines)
  --from DIR      packages of an earlier release: the cluster begins with those, and is upgraded
  --packages DIR  made before; without it they are made anew
  --docker DIR    keeps Docker's images and build cache in this directory for the next run
`;

const NEXT = '90.0.0';
const BROKEN = '91.0.0';
const FAILS = "if (process.argv.includes('serve')) process.exit(78);";
/** Of "systemd-analyze security"; 10 is no protection at all. */
const MOST_EXPOSURE = 2.5;
const LINE_MS = 10_000;
const WAIT_MS = 120_000;
const BUILD_MS = 1_800_000;
type Hosts = readonly [SystemdHost, SystemdHost, SystemdHost];

const say = (line: string): void => void process.stdout.write(`${line}\n`);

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
  const obstacle = values.help ? HELP : await systemdHostsObstacle();
  if (obstacle !== null) {
    say(obstacle);
    return values.help ? 0 : 69;
  }
  const packages = path.resolve(values.packages ?? (await makePackages(say)));
  const archive = (name: string) => path.join(packages, `quorate-${name}.tar.gz`);
  await makeOtherVersion(packages, { version: NEXT, to: archive(NEXT), hasNode: true });
  await makeOtherVersion(packages, { version: BROKEN, to: archive(BROKEN), more: FAILS, hasNode: true });
  await makeOtherVersion(packages, { version: QUORATE_VERSION, to: archive('broken'), more: FAILS });
  if (values.from !== undefined) cpSync(values.from, path.join(packages, 'former'), { recursive: true });
  const hasFormer = values.from !== undefined;
  for (const system of positionals.length === 0 ? ['bookworm', 'trixie', 'compose', 'machines'] : positionals) {
    if (system.startsWith('machines')) await proveMachines(system.split(':')[1] ?? 'bookworm', packages);
    else
      await (system === 'compose'
        ? proveCompose(packages, values.docker && path.resolve(values.docker))
        : prove(system, packages, hasFormer));
  }
  return 0;
};

/** What an interrupt has to remove. */
let takeAway = async (): Promise<void> => undefined;
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void takeAway().finally(() => process.exit(130)));

/** One step: what it does, and what was seen. */
const step = async (what: string, act: () => Promise<string>): Promise<void> => {
  const beganMs = performance.now();
  const seen = await act();
  say(`  ${((performance.now() - beganMs) / 1_000).toFixed(1).padStart(6)} s  ${what}: ${seen}`);
};

const proveCompose = async (packages: string, dockerDir: string | undefined): Promise<void> => {
  say('\nCompose');
  const { must, buildBaseImage, close } = await startContainerEngine(dockerDir);
  takeAway = close;
  const quorate = (command: string) => must(`compose exec -T quorate-2 quorate ${command}`);
  const whole = async (): Promise<string> => {
    await must(
      'for port in 8081 8082 8083; do until curl -fsk https://127.0.0.1:$port/readyz; do sleep .3; done; done',
    );
    const look = async () => /.*3 of 3 voters.*/.exec(await quorate('cluster status'))?.[0] ?? null;
    return waitFor(look, { timeoutMs: WAIT_MS, everyMs: 200, what: 'three voters' });
  };
  const waitForLog = (pattern: RegExp): Promise<RegExpExecArray> =>
    waitFor(async () => pattern.exec(await must('compose logs --no-color quorate-1')), {
      timeoutMs: WAIT_MS,
      everyMs: 1_000,
      what: `${pattern} in the log`,
    });
  try {
    await must('compose down --volumes');
    await step('a local base image', async () => {
      await buildBaseImage({ debianImage: await makeHostImage(say), packages });
      return 'built';
    });
    await step('"compose up" builds the image, one replica creates the cluster, and two join', () =>
      must('compose up -d --build', { timeoutMs: BUILD_MS }).then(whole),
    );
    await step('the URL and the password in the log sign in', async () => {
      const [, url, password] = await waitForLog(/Dashboard: (\S+).*?Password: +(\S+)/s);
      const body = JSON.stringify({ userName: 'admin', password });
      await must(`curl -fsSk ${url}/ | grep -qi '<html'`);
      await must(
        `curl -fsSk -H 'origin: ${url}' -H 'content-type: application/json' -d '${body}' ${url}/trpc/session.signIn`,
      );
      return `${url}, with ${headOf(await must('compose exec -T quorate-1 etcd --version'))}`;
    });
    await step('a backup', async () => headOf(await quorate('backup create --wait')));
    await step('all are killed, and started', () => must('compose kill; compose start').then(whole));
    await step('all are taken down, and brought up', () => must('compose down; compose up -d').then(whole));
    await step('a later start keeps the password', async () => (await waitForLog(/Password: +already set/))[0]);
    await step('the containers are replaced one after the other', async () => {
      for (const name of ['quorate-3', 'quorate-2', 'quorate-1'])
        await must(`compose up -d --no-deps --force-recreate ${name}`).then(whole);
      await quorate('user list | grep admin');
      return headOf(await quorate(`--version | grep -F ${QUORATE_VERSION}`));
    });
    await step('removed', () =>
      must('compose down --volumes; [ -z "$(docker ps -aq; docker volume ls -q)" ]; printf "nothing is left"'),
    );
  } finally {
    await close();
  }
};

const prove = async (suite: string, packages: string, hasFormer: boolean): Promise<void> => {
  say(`\nDebian ${suite}`);
  const { hosts, close } = await createSystemdHosts(3, say, { suite, packages });
  takeAway = close;
  try {
    await play(hosts as unknown as Hosts, hasFormer);
  } finally {
    await close();
  }
};

const proveMachines = async (suite: string, packages: string): Promise<void> => {
  say(`\nMachines on Debian ${suite}`);
  const { hosts, close } = await createSystemdHosts(2, say, { suite, packages, areNodes: true });
  takeAway = close;
  try {
    await playMachines(hosts as [SystemdHost, SystemdHost], step);
  } catch (error) {
    for (const host of hosts) say((await host.run('journalctl --lines 40 --output cat')).stdout);
    throw error;
  } finally {
    await close();
  }
};

const play = async (hosts: Hosts, hasFormer: boolean): Promise<void> => {
  const [first, second, third] = hosts;
  const folder = hasFormer ? '/packages/former' : '/packages';
  await step('two packages on the first host, and its start', async () => {
    const summary = await first.must('apt-get install --simulate /packages/quorate*.deb | grep "newly installed"', {
      timeoutMs: WAIT_MS,
    });
    if (!summary.includes(' 2 newly installed')) throw new Error(`apt would install other packages too: ${summary}`);
    await first.must(`dpkg -i ${folder}/quorate*.deb && systemctl start quorated`, { timeoutMs: WAIT_MS });
    return headOf(await first.must('quorate cluster status'));
  });
  await step('systemd-analyze security', async () => {
    const exposure = Number(
      /level for quorated\.service: ([\d.]+)/.exec(
        await first.must('systemd-analyze security --no-pager quorated'),
      )?.[1] ?? Number.NaN,
    );
    if (!(exposure <= MOST_EXPOSURE))
      throw new Error(`the service is exposed by ${exposure}, more than ${MOST_EXPOSURE}`);
    return String(exposure);
  });
  await second.must(`dpkg -i ${folder}/quorate-runtime*.deb`, { timeoutMs: WAIT_MS });
  if (!hasFormer)
    await step('the pasted line fails when the cluster undoes the join', () => pasteAndUndo(first, second));
  await step('the pasted line on a host that has Node.js and etcd', async () => {
    const beganMs = performance.now();
    await paste(first, second);
    await untilVoters(first, 2);
    const tookMs = performance.now() - beganMs;
    // A matter of the machine, too: told, and no reason to stop.
    return `a voter after ${(tookMs / 1_000).toFixed(1)} s${tookMs > LINE_MS ? `, MORE THAN ${LINE_MS / 1_000} s` : ''}`;
  });
  await step('the pasted line on a bare host', async () => {
    await paste(first, third);
    await untilVoters(first, 3);
    return headOf(await first.must('quorate cluster status'));
  });
  await step('backups to another directory, and one now', async () => {
    await first.must('quorate backup policy set --yes --dir /var/backups/quorate');
    const taken = await first.must('quorate backup create --wait', { timeoutMs: WAIT_MS });
    return `${headOf(taken)}; on the disk: ${(await first.must('ls /var/backups/quorate')).split('\n')[0]}`;
  });
  await step('one host reboots, another loses its power', async () => {
    await second.reboot();
    await untilVoters(first, 3);
    await third.powerCut();
    await third.boot();
    await untilVoters(first, 3);
    return 'three voters again';
  });
  if (hasFormer)
    await step(
      'from the earlier release to this checkout: by packages on the first host, by one file on the others',
      async () => {
        // The upload uses the CLI of 0.3.2, in which the command is named "give".
        await first.must(
          `quorate upgrade give /packages/quorate-${QUORATE_VERSION}.tar.gz && dpkg -i /packages/quorate*.deb`,
          { timeoutMs: WAIT_MS },
        );
        const seen = await upgradeTo(first, '');
        for (const host of hosts) await expectVersion(host, QUORATE_VERSION);
        // As docs/guides/upgrade.md says.
        for (const host of [second, third])
          await host.must(
            'install -m 0644 /usr/lib/quorate-upgrades/current/quorated.service /etc/systemd/system/ && systemctl daemon-reload',
          );
        return seen;
      },
    );
  if (hasFormer)
    await step('the command of RUNTIME_END_OF_LIFE replaces Node.js on the other hosts', () =>
      installBundledNode([second, third]),
    );
  if (hasFormer)
    await step('the runtime package on the other hosts, and the upgrade of etcd under writes', () =>
      upgradeRuntime(hosts),
    );
  await step('"node enable" without a package mirror', async () => {
    const { code, stderr } = await first.run('quorated node enable', { timeoutMs: WAIT_MS });
    if (code === 0 || !stderr.includes('--no-install-recommends')) throw new Error(`it exited with ${code}: ${stderr}`);
    return headOf(stderr);
  });
  await step('one address for the cluster, and its holder is killed', () => moveAddress(hosts));
  await step('a release that does not start is rolled back together with its Node.js', async () => {
    const before = await Promise.all(hosts.map(findRunningNode));
    await first.must(`quorate upgrade upload /packages/quorate-${BROKEN}.tar.gz`, { timeoutMs: WAIT_MS });
    await first.must('quorate upgrade start --yes --no-wait --no-snapshot');
    const said = await untilUpgrade(first, 'stopped');
    await untilVoters(first, 3);
    for (const host of hosts) await expectVersion(host, QUORATE_VERSION);
    const after = await Promise.all(hosts.map(findRunningNode));
    if (after.join() !== before.join())
      throw new Error(`the hosts ran ${before.join(', ')}, and now run ${after.join(', ')}`);
    return `${said}; all run ${QUORATE_VERSION}, with ${after.join(', ')} as before`;
  });
  await step('another build of the version that runs, by hand, which does not start either', async () => {
    const { code, stderr } = await first.run('quorated install /packages/quorate-broken.tar.gz', {
      timeoutMs: 2 * WAIT_MS,
    });
    if (code === 0) throw new Error('it was taken');
    await untilVoters(first, 3);
    return headOf(stderr);
  });
  await step('a release with a bundled Node.js, uploaded once', async () => {
    await first.must(`quorate upgrade upload /packages/quorate-${NEXT}.tar.gz`, { timeoutMs: WAIT_MS });
    const seen = await upgradeTo(first, '');
    for (const host of hosts) await expectVersion(host, NEXT);
    const nodes = await Promise.all(hosts.map((host) => expectBundledNode(host, NEXT)));
    return `${seen}; ${nodes.join(', ')}`;
  });
  await step('a release without Node.js keeps the bundled one', async () => {
    await third.must(`quorated install /packages/quorate-${QUORATE_VERSION}.tar.gz`, { timeoutMs: 2 * WAIT_MS });
    return expectBundledNode(third, QUORATE_VERSION);
  });
  await step('removed', async () => {
    await third.must(`quorated uninstall --purge --yes${hasFormer ? ' && dpkg --purge quorate-runtime' : ''}`, {
      timeoutMs: WAIT_MS,
    });
    await second.must(
      'quorated uninstall --purge --yes && test -x /usr/lib/quorate-runtime/bin/etcd && dpkg --purge quorate-runtime',
      { timeoutMs: WAIT_MS },
    );
    await first.must('dpkg --purge quorate quorate-runtime', { timeoutMs: WAIT_MS });
    const left = await Promise.all(
      hosts.map((host) =>
        host.must('ls -d /etc/quorate /var/lib/quorate /usr/lib/quorate* /usr/bin/quorate* 2> /dev/null || true'),
      ),
    );
    if (left.some((text) => text.trim() !== '')) throw new Error(`something is left: ${left.join(' ')}`);
    return 'nothing is left';
  });
};

/** What only the unit can show: that its sandbox lets the address be held, and that it hands it on after a death. */
const moveAddress = async (hosts: Hosts): Promise<string> => {
  const address = hosts[0].address.replace(/\d+$/, '100');
  for (const host of hosts) {
    const device = (await host.must(`ip -oneline address show to ${host.address} | cut -d ' ' -f 2`)).trim();
    await host.must(
      `printf '\\nvirtual: { address: ${address}, interface: ${device} }\\n' >> /etc/quorate/quorate.yaml && systemctl restart quorated`,
    );
    await untilVoters(host, 3);
  }
  const holderOf = (some: readonly SystemdHost[]) => {
    const look = async () =>
      some[
        (await Promise.all(some.map((one) => one.must(`ip address show to ${address}`)))).findIndex(
          (text) => text.trim() !== '',
        )
      ];
    return waitFor(look, { timeoutMs: WAIT_MS, everyMs: 50, what: `a holder of ${address}` });
  };
  const before = await holderOf(hosts);
  await before.must('systemctl kill --signal KILL quorated');
  const beganMs = performance.now();
  const next = await holderOf(hosts.filter((one) => one !== before));
  const tookMs = performance.now() - beganMs;
  await untilVoters(before, 3);
  const said = await before.must('journalctl --unit quorated --output cat | grep "released the virtual IP"');
  await before.must(`curl -fsS --cacert /var/lib/quorate/ca/cluster-ca.crt https://${address}:8080/v1/health/active`);
  return `${next.name} has it after ${(tookMs / 1_000).toFixed(1)} s; ${headOf(said)}`;
};

const headOf = (text: string): string => text.split('\n')[0] ?? '';

/** The join command that the dashboard and the CLI offer for a host without Quorate. */
const createInstallCommand = async (from: SystemdHost): Promise<string> => {
  const minted = CreateJoinTokenOutputSchema.parse(
    JSON.parse(await from.must('quorate cluster join-token create --json')),
  );
  if (minted.installCommand === null) throw new Error('there is no line to paste');
  return minted.installCommand.replace(/^sudo /, '');
};

const paste = async (from: SystemdHost, to: SystemdHost): Promise<void> => {
  await to.must(await createInstallCommand(from), { timeoutMs: WAIT_MS });
};

/** Gives the new host an etcd that never catches up, and removes the learner while the pasted command is waiting. */
const pasteAndUndo = async (from: SystemdHost, to: SystemdHost): Promise<string> => {
  await to.write(
    '/root/stalled-etcd',
    '#!/bin/sh\n[ "$1" = --version ] && exec /usr/lib/quorate-runtime/bin/etcd --version\nexec sleep 600\n',
  );
  await to.must('install /root/stalled-etcd /usr/local/bin/');
  const command = (await createInstallCommand(from)).replace(/'$/, " --set etcd.binary=/usr/local/bin/stalled-etcd'");
  const pasted = to.run(command, { timeoutMs: 2 * WAIT_MS });
  const hasStarted = async () =>
    (await to.run('journalctl --unit quorated | grep -q "etcd started as a learner"')).code === 0;
  await waitFor(hasStarted, { timeoutMs: WAIT_MS, everyMs: 500, what: 'the learner to start' });
  await from.must(`quorate cluster member remove ${to.name} --yes`);
  const { code, stdout, stderr } = await pasted;
  if (code === 0 || !stderr.includes('JOIN_ROLLED_BACK') || !stdout.includes('etcd started as a learner'))
    throw new Error(`it exited with ${code}: ${stdout}${stderr}`);
  // The host must not go on to create a cluster of its own, now or at the next boot.
  await to.must('! systemctl is-active quorated && ! systemctl is-enabled quorated');
  return `exit status ${code}, ${headOf(stderr)}`;
};

/** Follows docs/guides/upgrade.md while a client writes keys, and verifies that every acknowledged key exists afterwards. */
const upgradeRuntime = async ([first, ...others]: Hosts): Promise<string> => {
  for (const host of others) await host.must('dpkg -i /packages/quorate-runtime*.deb', { timeoutMs: WAIT_MS });
  const writer = first.must(
    'i=0; until [ -e /root/stop ]; do i=$((i + 1)); if quorate kv put upgrade/$i value > /dev/null 2>&1; then echo upgrade/$i; fi; sleep 1; done',
    {
      timeoutMs: 6 * WAIT_MS,
    },
  );
  await upgradeTo(first, '').finally(() => first.must('touch /root/stop'));
  const acknowledged = (await writer).split('\n').filter(Boolean);
  const stored = new Set((await first.must('quorate kv list upgrade/ --json')).match(/upgrade\/\d+/g));
  const lost = acknowledged.filter((key) => !stored.has(key));
  if (acknowledged.length === 0 || lost.length > 0)
    throw new Error(`of ${acknowledged.length} acknowledged writes, these are lost: ${lost.join(', ')}`);
  const packaged = headOf(await first.must('/usr/lib/quorate-runtime/bin/etcd --version'));
  for (const host of [first, ...others]) {
    const running = headOf(await host.must('/proc/$(pgrep -x etcd)/exe --version'));
    if (running !== packaged) throw new Error(`${host.name} runs ${running}, not ${packaged}`);
  }
  return `${packaged} on all hosts; all ${acknowledged.length} acknowledged writes are there`;
};

/** Returns the version and the path of the Node.js that runs a host's daemon, such as "v24.1.0 /usr/bin/node". */
const findRunningNode = async (host: SystemdHost): Promise<string> => {
  const executable = '/proc/$(systemctl show --property MainPID --value quorated)/exe';
  return (await host.must(`echo $(${executable} --version) $(readlink ${executable})`)).trim();
};

const expectBundledNode = async (host: SystemdHost, release: string): Promise<string> => {
  const node = await findRunningNode(host);
  if (!node.includes(` /usr/lib/quorate-upgrades/${release}-`))
    throw new Error(`${host.name} runs ${node}, not the Node.js of ${release}`);
  return node;
};

/** Follows docs/guides/upgrade.md on hosts that still have the Node.js and the start scripts of the earlier release. */
const installBundledNode = async (hosts: readonly SystemdHost[]): Promise<string> => {
  const changes: string[] = [];
  for (const host of hosts) {
    const before = await findRunningNode(host);
    await host.must(`quorated install /packages/quorate_${QUORATE_VERSION}_linux_*.tar.gz`, { timeoutMs: 2 * WAIT_MS });
    await untilVoters(host, 3);
    changes.push(`from ${before} to ${await expectBundledNode(host, QUORATE_VERSION)}`);
  }
  return changes.join('; ');
};

const untilVoters = (host: SystemdHost, count: number) =>
  waitFor(async () => (await host.run('quorate cluster status')).stdout.includes(`${count} of ${count} voters`), {
    timeoutMs: WAIT_MS,
    everyMs: 200,
    what: `${count} voters`,
  });

const untilUpgrade = (host: SystemdHost, state: string): Promise<string> =>
  waitFor(
    async () => {
      const { code, stdout } = await host.run('quorate upgrade status --json');
      const { upgrade } =
        code === 0 ? (JSON.parse(stdout) as { upgrade: { state: string; now: string | null } }) : { upgrade: null };
      if (upgrade?.state === state) return upgrade.now ?? state;
      if (upgrade?.state === 'stopped') throw new GaveUp(`the upgrade stopped: ${upgrade.now}`);
      return null;
    },
    { timeoutMs: 5 * WAIT_MS, everyMs: 500, what: `the upgrade to be ${state}` },
  );

const upgradeTo = async (host: SystemdHost, options: string): Promise<string> => {
  await host.must(`quorate upgrade start --yes --no-wait ${options}`);
  await untilUpgrade(host, 'done');
  return headOf(await host.must('quorate cluster status'));
};

const expectVersion = async (host: SystemdHost, version: string): Promise<void> => {
  const found = (await host.must('quorated --version')).trim();
  if (found !== version) throw new Error(`${host.name} has ${found}, not ${version}`);
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
