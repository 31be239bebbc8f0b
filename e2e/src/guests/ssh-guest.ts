/** Runs commands in the Debian guest over SSH, so that every check also verifies that the user can log in. */
import { expect } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import { type GuestCluster, STEP_MS } from './guest-cluster';

/** What must survive a restart, and what a copy of a VM must keep or replace. */
export type Identity = Readonly<Record<'accounts' | 'hostKey' | 'hostname' | 'machineId', string>>;
export type SshGuest = ReturnType<typeof createSshGuest>;

const SSH_OPTIONS = [
  'BatchMode=yes',
  'ConnectTimeout=30',
  'IdentitiesOnly=yes',
  'ServerAliveInterval=30',
  'StrictHostKeyChecking=no',
  'UserKnownHostsFile=/dev/null',
].flatMap((option) => ['-o', option]);

/**
 * @param sshCommand - A command such as `ssh -p 22001 debian@10.0.0.1`, as `quorate vm create` prints it.
 * @param key - The name of the cluster's key pair to log in with.
 */
export const createSshGuest = (cluster: GuestCluster, sshCommand: string, key = 'key') => {
  const [program = '', ...destination] = sshCommand.split(' ');
  /** Runs a script as root. The script stops at the first command that fails. */
  const tryRun = (script: string) => {
    const options = ['-F', 'none', ...SSH_OPTIONS, '-i', cluster.file(key)];
    return cluster.run([program, ...options, ...destination, `sudo sh -ec '${script.replaceAll("'", "'\\''")}'`]);
  };
  const run = async (script: string) => expectSuccess(script, await tryRun(script)).stdout.trim();

  /** Repeats a script until the login and the script succeed, and returns the script's output. */
  const waitUntil = (script: string): Promise<string> =>
    waitFor(() => run(script), { timeoutMs: STEP_MS, everyMs: 3_000, description: `"${script}" (${sshCommand})` });

  const readIdentity = async (): Promise<Identity> => {
    const accountFiles = '/etc/passwd /etc/shadow /etc/sudoers.d/* /home/*/.ssh/authorized_keys';
    const output = await run(`cat /etc/hostname /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub ${accountFiles}`);
    const [hostname = '', machineId = '', hostKey = '', ...accounts] = output.split('\n');
    return { hostname, machineId, hostKey: hostKey.split(' ')[1] ?? '', accounts: accounts.join('\n') };
  };

  return {
    tryRun,
    run,
    waitUntil,
    readBootId: () => waitUntil('cat /proc/sys/kernel/random/boot_id'),
    /** Waits until cloud-init has finished, and fails if it reported an error. */
    waitForBoot: async (): Promise<Identity> => {
      const resultFile = '/run/cloud-init/result.json';
      const result = await waitUntil(`until [ -s ${resultFile} ]; do sleep 1; done; cat ${resultFile}`);
      expect(JSON.parse(result)).toMatchObject({ v1: { errors: [] } });
      return readIdentity();
    },
    /** Changes the user's password and adds a user. Quorate must never undo such changes. */
    changeAccounts: async (): Promise<Identity> => {
      await run('echo "$SUDO_USER:changed" | chpasswd --crypt-method SHA512; useradd bob; sync');
      return readIdentity();
    },
  };
};

/** Returns the guest at the `ssh` command that Quorate currently shows for a VM. */
export const connectToVm = async (cluster: GuestCluster, name: string): Promise<SshGuest> => {
  const { ssh } = await cluster.getVmStatus(name);
  if (ssh === null) throw new Error(`VM ${name} has no SSH command`);
  return createSshGuest(cluster, ssh.command);
};

/** Asserts that a copy has the accounts of its source, and its own host name, machine ID and host key. */
export const expectCopyOf = (source: Identity, copy: Identity, hostname: string): void => {
  expect(copy).toMatchObject({ accounts: source.accounts, hostname });
  expect(copy.machineId).not.toBe(source.machineId);
  expect(copy.hostKey).not.toBe(source.hostKey);
};
