/** Runs shell commands in `tiny-linux` guests through their serial consoles, which work without a network or an agent. */
import { once } from 'node:events';
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { ImageTaskSchema } from '@quorate/core/api/images';
import { repoRoot } from './paths';
import type { Replica } from './replica';
import { expectSuccess } from './run-command';
import { findNodeProcesses } from './vm-processes';
import { type NewVmSpec, waitForJob } from './vm-requests';
import { waitFor } from './wait-for';

/** The spec of such a guest. */
export const LINUX_GUEST = { image: 'tiny-linux', memory: '128MiB' } satisfies NewVmSpec;

const getImagePath = (): string => path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');

/** Checks whether set-up has built the image. */
export const hasLinuxImage = (): boolean => existsSync(getImagePath());

/** Adds the image to a cluster. */
export const addLinuxImage = async (replica: Replica): Promise<void> => {
  const { image: name } = LINUX_GUEST;
  expectSuccess(`the upload of ${name}`, await replica.quorate(['file', 'put', getImagePath(), '--name', name]));
  const response = await replica.mutate('images.create', { metadata: { name }, spec: { file: name } });
  await waitForJob(replica, ImageTaskSchema.parse(response).jobId);
};

/** Returns the console of the VM with this name, on whichever node under `clusterDir` the VM runs. */
export const openGuestShell = (clusterDir: string, name: string) => {
  const findDir = (): string | undefined => {
    const found = findNodeProcesses(clusterDir).filter(({ pid }) =>
      readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(`-name\0${name}\0`),
    );
    return found.length === 1 ? found[0]?.dir : undefined;
  };
  const wait = { timeoutMs: 90_000, everyMs: 50 };
  const readLog = (dir: string): string => readFileSync(path.join(dir, 'console.log'), 'utf8').replaceAll('\r', '');
  const type = async (line: string, pattern: RegExp): Promise<string> => {
    const dir = await waitFor(findDir, { ...wait, description: `one process of VM ${name}` });
    const before = readLog(dir).length;
    // A Unix socket path is limited to 107 bytes.
    const fd = openSync(dir, 'r');
    const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
    try {
      await once(socket, 'connect');
      socket.resume().write(`${line}\n`);
      const description = `"${line}" to finish in VM ${name}`;
      return (await waitFor(() => pattern.exec(readLog(dir).slice(before)), { ...wait, description }))[1] ?? '';
    } finally {
      socket.destroy();
      closeSync(fd);
    }
  };
  return {
    /** Waits until the guest has booted, and signs in as root. */
    signIn: async (): Promise<void> => {
      await waitFor(() => readLog(findDir() ?? '').endsWith('login: '), { ...wait, description: `VM ${name} to boot` });
      await type('root', /# /);
    },
    /** Returns the output of a command line. */
    run: async (command: string): Promise<string> =>
      (await type(`echo BE""GIN; ${command}; echo EN""D`, /BEGIN\n(.*)END\n/s)).trim(),
  };
};
