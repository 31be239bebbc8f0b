/** Who moves the address of the cluster on this host: the kernel, a script of the operator's, or nobody, as a balancer has it. */
import { type Virtual, virtualAddresses } from '@quorate/core/config/virtual';
import { AppError } from '@quorate/core/errors/app-error';
import { type AddressHands, createKernelHands } from '@quorate/host/virtual-address';
import { exec } from '@quorate/kit/exec';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';

/** A provider of a cloud takes seconds. */
const SCRIPT_MS = 30_000;
const NOTHING: AddressHands = {
  arm: async () => undefined,
  hold: async () => true,
  turnAway: async () => undefined,
  drop: async () => undefined,
  doubt: async () => null,
};

export const handsFor = (
  virtual: Virtual,
  { name, searchPath }: { readonly name: string; readonly searchPath: string },
): AddressHands => {
  const { interface: device, script } = virtual;
  if (device === undefined) return NOTHING;
  const addresses = virtualAddresses(virtual);
  if (script === undefined) return createKernelHands({ addresses, device, searchPath }, name);

  const inTurn = createOneAtATime();
  const never = new AbortController().signal;
  const call = (verb: 'add' | 'remove'): Promise<void> =>
    inTurn(async () => {
      for (const address of addresses) {
        const { code, stderr } = await exec(script, [verb, device, address], {
          env: { PATH: searchPath },
          timeoutMs: SCRIPT_MS,
          killsGroup: true,
        });
        if (code !== 0)
          throw new AppError('UNSUPPORTED', {
            message: `the virtual IP script "${script} ${verb}" exited with status ${code}: ${stderr.trim().slice(-200)}`,
          });
      }
    }, never);
  let failure: unknown = null;
  return {
    ...NOTHING,
    // The lease is renewed while the script runs: that it failed shows with the next renewal.
    hold: async (isNew) => {
      if (!isNew && failure !== null)
        throw new AppError('UNSUPPORTED', {
          message: failure instanceof Error ? failure.message : `the virtual IP script ${script} failed`,
        });
      if (!isNew) return true;
      failure = null;
      call('add').catch((error: unknown) => {
        failure = error;
      });
      return true;
    },
    drop: () => call('remove'),
  };
};
