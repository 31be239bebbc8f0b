/** Adds the operations of a node or of an NFS server to an emulated host. */
import type { EmulatedHost } from './emulated-host';

export type RealNode = EmulatedHost & {
  /** Mounts an export now and at every boot. Without `options`, the kernel's defaults apply. */
  readonly mountNfs: (source: string, dir: string, options?: string) => Promise<void>;
  /** Returns the directory on the host that has a VM's sockets and logs. */
  readonly getVmDir: (vmId: string) => string;
  /** Returns the output of one command line in a tiny-linux guest. Waits for a guest that is booting. */
  readonly runInGuest: (vmId: string, command: string) => Promise<string>;
  /** Types `keys` on a VM's serial console, and returns the first new line that matches the grep pattern `until`. */
  readonly typeInGuest: (vmId: string, keys: string, until: string) => Promise<string>;
  /** Runs a command on a VM's spare QMP monitor and returns its result. Rejects if QEMU rejects the command. */
  readonly qmp: (vmId: string, execute: string, args?: object) => Promise<unknown>;
};

type ExportOptions = {
  /** The options of exports(5). Defaults to `rw,sync,no_root_squash`. */
  readonly options?: string;
  /** The directory's owner. Defaults to root. */
  readonly owner?: string;
};

export type NfsServer = EmulatedHost & {
  /** Creates and exports the directory /srv/NAME. Returns the source for `mountNfs`. */
  readonly addExport: (name: string, options?: ExportOptions) => Promise<string>;
  /** Stops the kernel's NFS service. The host stays reachable. */
  readonly stop: () => Promise<void>;
  /** Starts the service again. Clients cannot open or lock files during its grace period of up to 90 seconds. */
  readonly start: () => Promise<void>;
};

const getVmDir = (vmId: string): string => `/var/lib/quorate/node/vms/${vmId}`;

/** Returns the host with the operations on its mounts and VMs. */
export const toNode = (host: EmulatedHost): RealNode => ({
  ...host,
  getVmDir,
  mountNfs: async (source, dir, options = 'defaults') => {
    await host.run(`mkdir -p ${dir}; echo '${source} ${dir} nfs ${options}' >>/etc/fstab; sync -f /; mount ${dir}`);
  },
  runInGuest: (vmId, command) =>
    host.run(`cd ${getVmDir(vmId)}; socat UNIX-CONNECT:serial.sock EXEC:guest-shell.sh,nofork 2>&1`, {
      env: { COMMAND: command },
    }),
  typeInGuest: (vmId, input, until) => exchange(host, `${getVmDir(vmId)}/serial.sock`, { input, until }),
  qmp: async (vmId, execute, args = {}) => {
    const requests = [{ execute: 'qmp_capabilities' }, { execute, arguments: args, id: 'drill-request' }];
    const input = requests.map((request) => `${JSON.stringify(request)}\n`).join('');
    const line = await exchange(host, `${getVmDir(vmId)}/qmp-spare.sock`, { input, until: 'drill-request' });
    const response = JSON.parse(line) as { readonly return?: unknown };
    if (!('return' in response)) throw new Error(`QEMU rejected ${execute}: ${line}`);
    return response.return;
  },
});

/** Returns the host, which must have booted `files/nfs-server.sh`, with the operations on its NFS service. */
export const toNfsServer = (host: EmulatedHost): NfsServer => ({
  ...host,
  addExport: async (name, { options = 'rw,sync,no_root_squash', owner = 'root' } = {}) => {
    const dir = `/srv/${name}`;
    await host.run(`install -d -o ${owner} ${dir}; mkdir -p /etc/exports.d
      echo '${dir} *(${options})' >/etc/exports.d/${name}.exports; flock /etc/exports.d exportfs -r`);
    return `${host.address}:${dir}`;
  },
  stop: async () => void (await host.run('rpc.nfsd 0')),
  start: async () => void (await host.run('rpc.nfsd')),
});

/** Writes to a Unix socket in the host, and returns the first line of the response that matches `until`. */
const exchange = async (host: EmulatedHost, socket: string, { input, until }: { input: string; until: string }) => {
  // socat fails if the socket sends more after grep has exited, so only the output shows whether a line matched.
  const line = await host.run(`socat UNIX-CONNECT:${socket} 'SYSTEM:eval $CLIENT' 9>&1 || true`, {
    env: { CLIENT: 'printf %s "$INPUT"; grep -a -m 1 "$UNTIL" >&9', INPUT: input, UNTIL: until },
  });
  if (line === '') throw new Error(`${socket} on host ${host.name} was closed before it sent "${until}"`);
  return line;
};
