/**
 * Checks the VM behavior that requires a real systemd: the VMs' units and users, and the effect of restarting the
 * daemon or the host.
 */

import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { INSTALL, type SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { step } from './test-hosts';
import { checkTransfersUnderSystemd } from './transfers-under-systemd';

const WAIT = { timeoutMs: 180_000 };
/** The VM names in start order, which differs from the order in which the VMs are created. */
const VM_NAMES = ['db', 'app', 'web'];

/** The name of the node on the replica's host. */
export const REPLICA_NODE = 'quorate-0';

const assertTrue = (isTrue: boolean, message: string): void => {
  if (!isTrue) throw new Error(message);
};

/** Returns helpers that run the CLI and poll the state of the VMs on the replica's host. */
const createHostHelpers = (replica: SystemdHost) => {
  const quorate = (command: string) => replica.runOrThrow(`quorate ${command}`, WAIT);
  /** Calls a tRPC query with curl, which is faster than starting the CLI for each poll. */
  const query = async (procedure: string, input: object): Promise<unknown> => {
    const url = `http://localhost/trpc/${procedure}?input=${encodeURIComponent(JSON.stringify(input))}`;
    return JSON.parse(await replica.runOrThrow(`curl -fsS --unix-socket /run/quorate/admin.sock '${url}'`)).result.data;
  };
  const pollUntil = <T>(description: string, check: () => Promise<T | null>) =>
    waitFor(() => check().catch(() => null), { ...WAIT, everyMs: 1_000, description });
  const waitForRunningVms = () =>
    pollUntil('three running VMs', async () => {
      // The list shows the last reported state, so wait until the nodes respond with their console logs.
      for (const name of VM_NAMES) await query('vms.consoleLog', { name });
      const statuses = ListVmsOutputSchema.parse(await query('vms.list', {})).items.map(({ status }) => status);
      return statuses.length === VM_NAMES.length && statuses.every(({ state }) => state === 'running')
        ? statuses
        : null;
    });
  const pids = async () => (await waitForRunningVms()).map(({ pid }) => pid).join(' ');
  const waitForBootCount = async (times: number) => {
    for (const name of VM_NAMES)
      await pollUntil(
        `boot ${times} of ${name}`,
        async () => JSON.stringify(await query('vms.consoleLog', { name })).match(/Hello/g)?.length === times,
      );
  };
  return { quorate, waitForRunningVms, pids, waitForBootCount };
};

const findVmNames = (journal: string, verb: string) =>
  [...journal.matchAll(new RegExp(`^${verb} .*Quorate (?:VM|machine) (\\w+)`, 'gm'))].map(([, name]) => name);

const expectOrder = (actual: readonly unknown[], expected: readonly string[]): string => {
  assertTrue(actual.slice(-expected.length).join() === expected.join(), `the order was ${actual.join(', ')}`);
  return expected.join(', ');
};

/** Installs the packages. The first host becomes a replica and a node, and the second joins as a node. */
export const setUpNodes = async ([replica, agent]: readonly [SystemdHost, SystemdHost]): Promise<void> => {
  const { quorate } = createHostHelpers(replica);
  await step('set up one replica as a node, and one agent-only node', async () => {
    await Promise.all(
      [replica, agent].map((host) =>
        host.runOrThrow(`${INSTALL} && echo 'node: { accel: tcg }' >> /etc/quorate/quorate.yaml`, WAIT),
      ),
    );
    await replica.runOrThrow('mkdir /srv/fast && systemctl start quorated && quorated node enable', WAIT);
    await agent.runOrThrow(
      `quorated agent --invite ${JSON.parse(await quorate('host add --vms-only --json')).invitation}`,
      WAIT,
    );
    assertTrue(
      (await quorate('node list')).match(/ ready/g)?.length === 2,
      'a command returned before its node was ready',
    );
    for (const host of [replica, agent])
      assertTrue(
        !(await host.runOrThrow('quorated node enable', WAIT)).includes('restarting'),
        `${host.name} was restarted needlessly`,
      );
    const exposures = await replica.runOrThrow(
      'systemd-analyze security --no-pager quorated quorate-agent | grep -o "level for .*: [0-9.]*"',
    );
    return exposures.trim().replaceAll('\n', ', ');
  });
};

/** Runs all checks. The first host becomes a single-replica cluster and a node, and the second host joins as a node. */
export const checkVmsUnderSystemd = async ([replica, agent]: readonly [SystemdHost, SystemdHost]): Promise<void> => {
  const { quorate, waitForRunningVms, pids, waitForBootCount } = createHostHelpers(replica);

  await setUpNodes([replica, agent]);
  await checkTransfersUnderSystemd({ replica, replicaNode: REPLICA_NODE, agent });
  await step('create three VMs, one of them in a pool under /srv', async () => {
    await quorate(`storage create fast --path /srv/fast --node ${REPLICA_NODE}`);
    for (const name of ['app', 'web', 'db']) {
      const pool = name === 'db' ? '--pool fast --user ada --forward 22222:22' : '';
      await quorate(
        `vm create ${name} --image tiny --memory 16M --node ${REPLICA_NODE} --start-order ${VM_NAMES.indexOf(name)} ${pool}`,
      );
    }
    await waitForBootCount(1);
    const [{ pid } = { pid: null }] = await waitForRunningVms();
    const actual = (
      await replica.runOrThrow(
        `grep -hE '^(Uid|CapEff|Seccomp):|name=systemd|^0::' /proc/${pid}/status /proc/${pid}/cgroup`,
      )
    ).replaceAll(/\s+/g, ' ');
    assertTrue(/Uid: [1-9].*CapEff: 0+ Seccomp: 2 .*quorate-vm-app-/.test(actual), `QEMU runs as ${actual}`);
    return actual;
  });
  await checkIsolation(replica);
  await step('the daemon is restarted, killed, and reinstalled', async () => {
    const before = await pids();
    for (const command of [
      'systemctl restart quorated quorate-agent',
      'systemctl kill --signal KILL quorated',
      `${INSTALL} && systemctl restart quorated`,
    ]) {
      await replica.runOrThrow(command, WAIT);
      assertTrue((await pids()) === before, `other processes after "${command}"`);
    }
    return `the same processes, ${before}`;
  });
  await step(
    'snapshot, resize, hot-plug and back up a VM, force-stop its frozen QEMU, and revert the snapshot',
    async () => {
      await quorate('vm snapshot create db warm --memory && quorate vm resize db 2M');
      // The backup then goes to the agent, which must write the repository in its sandbox.
      await quorate(`host set --trust ${agent.name}`);
      // The unit can write only to the disks that it was started with, so the new disk must be passed as an open file.
      await quorate('vm disk create db 1M && quorate vm resize db 2M --disk 1 && quorate backup create db');
      await replica.runOrThrow(
        `systemctl kill --signal STOP 'quorate-vm-db-*' && quorate vm stop db --force && quorate vm snapshot revert db warm --yes`,
        WAIT,
      );
      return `running as ${await pids()}`;
    },
  );
  await step('live-migrate a VM to the other host, restart that agent, and migrate the VM back', async () => {
    await quorate(`vm migrate web --node ${agent.name}`);
    const before = await pids();
    // Starting the replica's unit by mistake must not create a cluster on the node.
    await agent.runOrThrow('systemctl start quorated && test ! -e /var/lib/quorate/identity.json', WAIT);
    await agent.runOrThrow('systemctl restart quorate-agent', WAIT);
    assertTrue((await pids()) === before, 'the PID of a VM changed');
    await quorate(`vm migrate web --node ${REPLICA_NODE}`);
    await waitForBootCount(1);
    return 'its guest has booted once';
  });
  await step('the host reboots, and is set to shut its guests down instead of migrating them', async () => {
    await replica.runOrThrow('systemctl mask --now quorate-evacuate');
    const down = expectOrder(findVmNames(await rebootAndReadJournal(replica), 'Stopped'), VM_NAMES.toReversed());
    await waitForBootCount(2);
    return `shut down: ${down}; started: ${expectOrder(findVmNames(await replica.runOrThrow('journalctl --output cat'), 'Started'), VM_NAMES)}`;
  });
  await step('the host reboots while its daemon is stopped, and then loses its power', async () => {
    await replica.runOrThrow('systemctl disable --now --quiet quorated', WAIT);
    const order = expectOrder(findVmNames(await rebootAndReadJournal(replica), 'Stopped'), VM_NAMES.toReversed());
    const qemuLog = await replica.runOrThrow('cat /var/lib/quorate/node/vms/*/qemu.log');
    assertTrue(!qemuLog.includes('signal'), `a guest was not shut down through ACPI: ${qemuLog}`);
    await replica.runOrThrow('systemctl enable --now --quiet quorated', WAIT);
    await waitForBootCount(3);
    await replica.powerCut();
    await replica.boot();
    await waitForBootCount(4);
    return `shut down: ${order}; all run again`;
  });
  await checkKilledQemu(replica);
  await checkStopDuringStart(replica);
  await step('uninstall the packages while an HA VM is running', async () => {
    await replica.runOrThrow('mkdir /srv/shared');
    await quorate(`storage create shared --path /srv/shared --shared --node ${REPLICA_NODE}`);
    await quorate(`vm create critical --image tiny --memory 16M --node ${REPLICA_NODE} --pool shared --ha`);
    await replica.runOrThrow('systemctl daemon-reload');
    const loadStates = await replica.runOrThrow("systemctl show --value --property LoadState 'quorate-helper-*'");
    assertTrue(/^(loaded\s*)+$/.test(loadStates), `after a daemon-reload, the helper units are: ${loadStates}`);
    for (const host of [agent, replica])
      await host.runOrThrow("dpkg --purge quorate quorate-runtime && ! pgrep -a 'qemu-system|^node$'", WAIT);
    await expectCleanStop(replica, 'quorate*');
    return 'no process is left';
  });
};

/**
 * Reboots the host and returns the journal of its shutdown. The journal is copied to a file, because these hosts do not
 * persist it.
 */
const rebootAndReadJournal = async (host: SystemdHost): Promise<string> => {
  await host.runOrThrow(
    `systemd-run -p DefaultDependencies=no -p StandardOutput=truncate:/root/last-words journalctl --follow --lines 1 --output cat`,
  );
  await waitFor(() => host.runOrThrow('test -s /root/last-words && echo yes').catch(() => null), {
    ...WAIT,
    everyMs: 1_000,
    description: 'journalctl to start following the journal',
  });
  // This unit stops after all ordinary services, and gives journalctl time to copy their last messages.
  const stopsLast = '-p DefaultDependencies=no -p Conflicts=shutdown.target -p "Before=shutdown.target sysinit.target"';
  await host.runOrThrow(`systemd-run ${stopsLast} -p RemainAfterExit=yes -p "ExecStop=/bin/sleep 3" true`);
  await host.reboot();
  return host.runOrThrow('cat /root/last-words');
};

const checkIsolation = (host: SystemdHost): Promise<void> =>
  step('QEMU cannot read keys or use the admin socket', async () => {
    const secrets = [
      '/var/lib/quorate/ca/cluster-ca.key',
      '/etc/quorate/quorate.yaml',
      '/run/quorate/admin.sock',
      '/run/systemd/private',
    ];
    const unit = 'quorate-vm-app-*';
    const pid = (await host.runOrThrow(`systemctl show --value --property MainPID '${unit}'`)).trim();
    const uid = (await host.runOrThrow(`ps -o euid= -p ${pid}`)).trim();
    assertTrue(uid !== '0', `${unit} runs as root`);
    const asProcess = `nsenter --target ${pid} --mount setpriv --reuid ${uid} --regid ${uid} --clear-groups`;
    await host.runOrThrow(`${asProcess} test -r /etc/passwd`);
    for (const path of secrets)
      await host.runOrThrow(`test -e ${path} && ! ${asProcess} test -r ${path} -o -w ${path}`);
    assertTrue(
      !(await host.runOrThrow(`systemctl show --property MemoryMax,TasksMax '${unit}'`)).includes('infinity'),
      `${unit} has no limits`,
    );
    return `user ${uid}`;
  });

const checkKilledQemu = (host: SystemdHost): Promise<void> =>
  step('a killed QEMU is reported with its signal', async () => {
    await host.runOrThrow("systemctl kill --signal KILL 'quorate-vm-app-*'", WAIT);
    const detail = await host.runOrThrow(
      'for _ in $(seq 100); do quorate vm show app | grep SIGKILL && exit; sleep 0.5; done; exit 1',
      WAIT,
    );
    await host.runOrThrow('quorate vm start app', WAIT);
    return detail.trim();
  });

/** A blocking unit keeps the start of every VM waiting inside systemd, as the agent's own stop does. */
const checkStopDuringStart = (host: SystemdHost): Promise<void> =>
  step('the agent is stopped while a VM is starting', async () => {
    await host.runOrThrow('quorate vm stop web --force', WAIT);
    await host.write('/run/systemd/system/quorate-vm-.service.d/wait.conf', '[Unit]\nAfter=blocker.service\n');
    await host.runOrThrow(
      'systemctl daemon-reload && systemd-run --no-block --unit blocker --property Type=oneshot sleep infinity',
    );
    await host.runOrThrow('systemd-run --collect --unit starter quorate vm start web');
    await waitFor(async () => (await host.runOrThrow('systemctl list-jobs')).includes('quorate-vm-web-'), {
      ...WAIT,
      everyMs: 500,
      description: 'the start to be queued',
    });
    await host.runOrThrow('systemctl stop quorated quorate-agent', WAIT);
    await expectCleanStop(host, 'quorate-vm-web-*');
    await host.runOrThrow(
      'rm -r /run/systemd/system/quorate-vm-.service.d && systemctl daemon-reload && systemctl kill blocker && systemctl start quorated',
      WAIT,
    );
    await waitFor(
      async () => (await host.run('quorate vm list')).stdout.match(/ running/g)?.length === VM_NAMES.length,
      {
        ...WAIT,
        everyMs: 1_000,
        description: 'the start to be retried',
      },
    );
    return 'the start was aborted, and retried after the restart';
  });

const expectCleanStop = async (host: SystemdHost, unitPattern: string): Promise<void> => {
  const remainingUnits = (
    await host.runOrThrow(
      `systemctl list-units --no-legend '${unitPattern}'; systemctl list-jobs --no-legend '${unitPattern}'`,
    )
  ).trim();
  assertTrue(remainingUnits === '', `units are left: ${remainingUnits}`);
  assertTrue(
    !(await host.runOrThrow('journalctl --unit quorated --unit quorate-agent --output cat')).includes(
      "result 'timeout'",
    ),
    'systemd had to kill the daemon',
  );
};
