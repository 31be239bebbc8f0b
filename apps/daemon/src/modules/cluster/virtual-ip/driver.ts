/**
 * Selects how the virtual IP is assigned on this host: through the kernel, through an operator's script, or not at all
 * if a load balancer owns the address.
 */
import { AUTO_INTERFACE, getVirtualIpAddresses, type VirtualIpConfig } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';
import { createKernelVirtualIpDriver, type VirtualIpDriver } from '@quorate/host/virtual-address';
import { exec } from '@quorate/kit/exec';
import { createMutex } from '@quorate/kit/mutex';

/** A script that calls a cloud provider's API can take several seconds. */
const SCRIPT_TIMEOUT_MS = 30_000;
const NO_OP_DRIVER: VirtualIpDriver = {
  arm: async () => undefined,
  hold: async () => true,
  rejectNewConnections: async () => undefined,
  drop: async () => undefined,
  getWarning: async () => null,
};

/** Creates the driver for a result of `resolveInterface`. `name` is this replica's name. */
export const createVirtualIpDriver = (
  config: VirtualIpConfig,
  { name, searchPath }: { readonly name: string; readonly searchPath: string },
): VirtualIpDriver => {
  const { interface: device, script } = config;
  if (device === undefined) return NO_OP_DRIVER;
  const addresses = getVirtualIpAddresses(config);
  if (device === AUTO_INTERFACE) {
    const message = `no interface of this host is in the subnet of ${addresses[0]}`;
    return { ...NO_OP_DRIVER, arm: () => Promise.reject(new AppError('UNSUPPORTED', { message })) };
  }
  if (script === undefined) return createKernelVirtualIpDriver({ addresses, device, searchPath }, name);

  const mutex = createMutex();
  const neverAborted = new AbortController().signal;
  const runScript = (verb: 'add' | 'remove'): Promise<void> =>
    mutex(async () => {
      for (const address of addresses) {
        const { code, stderr } = await exec(script, [verb, device, address], {
          env: { PATH: searchPath },
          timeoutMs: SCRIPT_TIMEOUT_MS,
          killsGroup: true,
        });
        if (code !== 0)
          throw new AppError('UNSUPPORTED', {
            message: `the virtual IP script "${script} ${verb}" exited with status ${code}: ${stderr.trim().slice(-200)}`,
          });
      }
    }, neverAborted);
  let failure: unknown = null;
  return {
    ...NO_OP_DRIVER,
    // The script runs in the background so that the lease is still renewed. The next renewal reports a failure.
    hold: async (isNew) => {
      if (!isNew && failure !== null)
        throw new AppError('UNSUPPORTED', {
          message: failure instanceof Error ? failure.message : `the virtual IP script ${script} failed`,
        });
      if (!isNew) return true;
      failure = null;
      runScript('add').catch((error: unknown) => {
        failure = error;
      });
      return true;
    },
    drop: () => runScript('remove'),
  };
};
