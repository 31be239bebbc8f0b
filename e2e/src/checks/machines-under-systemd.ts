/** What only a real systemd can show of machines: their units, their user, and what a restart of the daemon and of the host do to them. */
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';

type Step = (what: string, act: () => Promise<string>) => Promise<void>;

const WAIT = { timeoutMs: 180_000 };
/** By start order, which is not that of their making. */
const NAMES = ['db', 'app', 'web'];

const OWN_NODE = 'quorate-0';

const must = (isTrue: boolean, otherwise: string): void => {
  if (!isTrue) throw new Error(otherwise);
};

/** `replica` becomes a cluster of one and a node, `agent` a node of it. */
export const playMachines = async (
  [replica, agent]: readonly [SystemdHost, SystemdHost],
  step: Step,
): Promise<void> => {
  const quorate = (command: string) => replica.must(`quorate ${command}`, WAIT);
  /** Without a program that starts: for what is asked again and again. */
  const ask = async (procedure: string, input: object): Promise<unknown> => {
    const url = `http://localhost/trpc/${procedure}?input=${encodeURIComponent(JSON.stringify(input))}`;
    return JSON.parse(await replica.must(`curl -fsS --unix-socket /run/quorate/admin.sock '${url}'`)).result.data;
  };
  const until = <T>(what: string, look: () => Promise<T | null>) =>
    waitFor(() => look().catch(() => null), { ...WAIT, everyMs: 1_000, what });
  const running = () =>
    until('three machines that run', async () => {
      const { vms } = ListVmsOutputSchema.parse(await ask('vms.list', {}));
      return vms.length === NAMES.length && vms.every(({ state }) => state === 'running') ? vms : null;
    });
  const pids = async () => (await running()).map(({ pid }) => pid).join(' ');
  const booted = async (times: number) => {
    for (const name of NAMES)
      await until(
        `boot ${times} of ${name}`,
        async () => JSON.stringify(await ask('vms.consoleLog', { name })).match(/Hello/g)?.length === times,
      );
  };
  const namesIn = (journal: string, verb: string) =>
    [...journal.matchAll(new RegExp(`^${verb} .*Quorate machine (\\w+)`, 'gm'))].map(([, name]) => name);
  const expectOrder = (seen: readonly unknown[], wanted: readonly string[]): string => {
    must(seen.slice(-wanted.length).join() === wanted.join(), `the order was ${seen.join(', ')}`);
    return wanted.join(', ');
  };

  await step('a replica that is a node, and a host that is only that', async () => {
    await Promise.all(
      [replica, agent].map((host) =>
        host.must(`${INSTALL} && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml`, WAIT),
      ),
    );
    await replica.must('mkdir /srv/fast && systemctl start quorated && quorated node enable', WAIT);
    await agent.must(
      `quorated agent --invite ${JSON.parse(await quorate('node token create --json')).invitation}`,
      WAIT,
    );
    must((await quorate('node list')).match(/ ready/g)?.length === 2, 'a command returned before its node was ready');
    for (const host of [replica, agent])
      must(
        !(await host.must('quorated node enable', WAIT)).includes('restarting'),
        `${host.name} was restarted needlessly`,
      );
    const exposures = await replica.must(
      'systemd-analyze security --no-pager quorated quorate-agent | grep -o "level for .*: [0-9.]*"',
    );
    return exposures.trim().replaceAll('\n', ', ');
  });
  await step('three machines, one of them in a pool below /srv', async () => {
    await quorate(`pool create fast --path /srv/fast --node ${OWN_NODE}`);
    for (const name of ['app', 'web', 'db']) {
      const pool = name === 'db' ? '--pool fast --user ada --forward 22222:22' : '';
      await quorate(
        `vm create ${name} --image tiny --memory 16M --node ${OWN_NODE} --start-order ${NAMES.indexOf(name)} ${pool}`,
      );
    }
    await booted(1);
    const [{ pid } = { pid: null }] = await running();
    const seen = (
      await replica.must(`grep -hE '^(Uid|CapEff|Seccomp):|name=systemd|^0::' /proc/${pid}/status /proc/${pid}/cgroup`)
    ).replaceAll(/\s+/g, ' ');
    must(/Uid: [1-9].*CapEff: 0+ Seccomp: 2 .*quorate-vm-app-/.test(seen), `QEMU runs as ${seen}`);
    return seen;
  });
  await checkIsolation(replica, step);
  await step('the daemon is restarted, killed, and installed anew', async () => {
    const before = await pids();
    for (const command of [
      'systemctl restart quorated',
      'systemctl kill --signal KILL quorated',
      `${INSTALL} && systemctl restart quorated`,
    ]) {
      await replica.must(command, WAIT);
      must((await pids()) === before, `other processes after "${command}"`);
    }
    return `the same processes, ${before}`;
  });
  await step(
    'a snapshot, a larger disk, a backup, a frozen QEMU stopped by force, and back to the snapshot',
    async () => {
      await quorate('vm snapshot create db warm && quorate vm resize db 2M && quorate vm backup create db');
      await replica.must(
        `systemctl kill --signal STOP 'quorate-vm-db-*' && quorate vm stop db --force && quorate vm snapshot revert db warm --yes`,
        WAIT,
      );
      return `running as ${await pids()}`;
    },
  );
  await step('one moves to the other host and back while it runs; that agent is restarted meanwhile', async () => {
    await quorate(`vm migrate web --node ${agent.name}`);
    const before = await pids();
    await agent.must('systemctl restart quorate-agent', WAIT);
    must((await pids()) === before, 'it has another process');
    await quorate(`vm migrate web --node ${OWN_NODE}`);
    await booted(1);
    return 'its guest has booted once';
  });
  await step('the host reboots', async () => {
    const down = expectOrder(namesIn(await rebootAndReadJournal(replica), 'Stopped'), NAMES.toReversed());
    await booted(2);
    return `shut down: ${down}; started: ${expectOrder(namesIn(await replica.must('journalctl --output cat'), 'Started'), NAMES)}`;
  });
  await step('the host reboots while its daemon is stopped, and then loses its power', async () => {
    await replica.must('systemctl disable --now --quiet quorated', WAIT);
    const order = expectOrder(namesIn(await rebootAndReadJournal(replica), 'Stopped'), NAMES.toReversed());
    const said = await replica.must('cat /var/lib/quorate/node/machines/*/qemu.log');
    must(!said.includes('signal'), `a guest was not shut down by its button: ${said}`);
    await replica.must('systemctl enable --now --quiet quorated', WAIT);
    await booted(3);
    await replica.powerCut();
    await replica.boot();
    await booted(4);
    return `shut down: ${order}; all run again`;
  });
  await step('a killed QEMU is reported with its signal', async () => {
    await replica.must("systemctl kill --signal KILL 'quorate-vm-app-*'", WAIT);
    const detail = await replica.must(
      'for _ in $(seq 100); do quorate vm show app | grep SIGKILL && exit; sleep 0.5; done; exit 1',
      WAIT,
    );
    await quorate('vm start app');
    return detail.trim();
  });
  await checkStopDuringStart(replica, step);
  await step('removed, while a highly available VM is running', async () => {
    await replica.must('mkdir /srv/shared');
    await quorate(`pool create shared --path /srv/shared --shared --node ${OWN_NODE}`);
    await quorate(`vm create critical --image tiny --memory 16M --node ${OWN_NODE} --pool shared --ha`);
    for (const host of [agent, replica])
      await host.must("dpkg --purge quorate quorate-runtime && ! pgrep -a 'qemu-system|^node$'", WAIT);
    await expectCleanStop(replica, 'quorate*');
    return 'no process is left';
  });
};

/** Reboots the host and returns the journal of its shutdown. The journal is copied to a file, because these hosts do not persist it. */
const rebootAndReadJournal = async (host: SystemdHost): Promise<string> => {
  await host.must(
    `systemd-run -p DefaultDependencies=no -p StandardOutput=truncate:/root/last-words journalctl --follow --lines 1 --output cat`,
  );
  await waitFor(() => host.must('test -s /root/last-words && echo yes').catch(() => null), {
    ...WAIT,
    everyMs: 1_000,
    what: 'the journal to be followed',
  });
  // This unit stops after all ordinary services, and gives journalctl time to copy their last messages.
  const stopsLast = '-p DefaultDependencies=no -p Conflicts=shutdown.target -p "Before=shutdown.target sysinit.target"';
  await host.must(`systemd-run ${stopsLast} -p RemainAfterExit=yes -p "ExecStop=/bin/sleep 3" true`);
  await host.reboot();
  return host.must('cat /root/last-words');
};

const checkIsolation = (host: SystemdHost, step: Step): Promise<void> =>
  step('the switch and QEMU cannot read keys or use the admin socket', async () => {
    const secrets = [
      '/var/lib/quorate/ca/cluster-ca.key',
      '/etc/quorate/quorate.yaml',
      '/run/quorate/admin.sock',
      '/run/systemd/private',
    ];
    const uids: string[] = [];
    for (const unit of ['quorate-helper-quorate-switch-*', 'quorate-vm-app-*']) {
      const pid = (await host.must(`systemctl show --value --property MainPID '${unit}'`)).trim();
      const uid = (await host.must(`ps -o euid= -p ${pid}`)).trim();
      must(uid !== '0', `${unit} runs as root`);
      uids.push(uid);
      const asProcess = `nsenter --target ${pid} --mount setpriv --reuid ${uid} --regid ${uid} --clear-groups`;
      await host.must(`${asProcess} test -r /etc/passwd`);
      for (const path of secrets) await host.must(`test -e ${path} && ! ${asProcess} test -r ${path} -o -w ${path}`);
      must(
        !(await host.must(`systemctl show --property MemoryMax,TasksMax '${unit}'`)).includes('infinity'),
        `${unit} has no limits`,
      );
    }
    return `users ${uids.join(' and ')}`;
  });

/** A blocking unit keeps the start of every VM waiting inside systemd, as the daemon's own stop does. */
const checkStopDuringStart = (host: SystemdHost, step: Step): Promise<void> =>
  step('the daemon is stopped while a VM is starting', async () => {
    await host.must('quorate vm stop web --force', WAIT);
    await host.write('/run/systemd/system/quorate-vm-.service.d/wait.conf', '[Unit]\nAfter=blocker.service\n');
    await host.must(
      'systemctl daemon-reload && systemd-run --no-block --unit blocker --property Type=oneshot sleep infinity',
    );
    await host.must('systemd-run --collect --unit starter quorate vm start web');
    await waitFor(async () => (await host.must('systemctl list-jobs')).includes('quorate-vm-web-'), {
      ...WAIT,
      everyMs: 500,
      what: 'the start to be queued',
    });
    await host.must('systemctl stop quorated', WAIT);
    await expectCleanStop(host, 'quorate-vm-web-*');
    await host.must(
      'rm -r /run/systemd/system/quorate-vm-.service.d && systemctl daemon-reload && systemctl kill blocker && systemctl start quorated',
      WAIT,
    );
    await waitFor(async () => (await host.run('quorate vm list')).stdout.match(/ running/g)?.length === NAMES.length, {
      ...WAIT,
      everyMs: 1_000,
      what: 'the start to be retried',
    });
    return 'the start was aborted, and retried after the restart';
  });

const expectCleanStop = async (host: SystemdHost, unitPattern: string): Promise<void> => {
  const left = (
    await host.must(
      `systemctl list-units --no-legend '${unitPattern}'; systemctl list-jobs --no-legend '${unitPattern}'`,
    )
  ).trim();
  must(left === '', `units are left: ${left}`);
  must(
    !(await host.must('journalctl --unit quorated --output cat')).includes("result 'timeout'"),
    'systemd had to kill the daemon',
  );
};
