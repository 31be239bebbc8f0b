/** Checks the invariants that must hold at every moment, while an operation or a fault is in progress. */
import { setTimeout as sleep } from 'node:timers/promises';
import { sendQmpCommand } from '../harness/vm-processes';
import { listAlwaysDeniedPorts, type Model } from './model';
import { requireNoneDenied, sendPackets } from './packets';
import { listQemus, type Qemu, type Testbed } from './testbed';

/** `models` are the possible results of the work. No packets are sent to the VMs in `ignoredIds`. */
type Watch = { readonly models: readonly Model[]; readonly ignoredIds: readonly (string | null)[] };

const SAMPLE_INTERVAL_MS = 250;

/** Returns the result of `work`. Throws as soon as a guest runs twice, or a packet reaches a port that stays denied. */
export const watchDuring = async <T>(testbed: Testbed, { models, ignoredIds }: Watch, work: Promise<T>): Promise<T> => {
  const finished = new AbortController();
  const { signal } = finished;
  const watch = async (): Promise<void> => {
    while (await sleep(SAMPLE_INTERVAL_MS, true, { signal }).catch(() => false)) {
      const qemus = listQemus(testbed);
      await requireSingleGuests(qemus);
      const denied = qemus.filter(
        ({ vmId }) => !ignoredIds.includes(vmId) && listAlwaysDeniedPorts(models, vmId).length > 0,
      );
      // Processes and networks can disappear here. `verifyReachability` fails if packets cannot be sent at all.
      requireNoneDenied(models, await sendPackets(testbed, denied).catch(() => []));
    }
  };
  const watching = watch();
  try {
    return await Promise.race([work, watching.then(() => work)]);
  } finally {
    finished.abort();
    await watching;
  }
};

const isGuestRunning = async ({ dir }: Qemu): Promise<boolean> =>
  (await sendQmpCommand(dir).catch(() => null)) === 'running';

/** A migration has two processes. The first is queried again, because the guest can move between two queries. */
const requireSingleGuests = async (qemus: readonly Qemu[]): Promise<void> => {
  for (const first of qemus) {
    const second = qemus.find(({ vmId, pid }) => vmId === first.vmId && pid > first.pid);
    if (second && (await isGuestRunning(first)) && (await isGuestRunning(second)) && (await isGuestRunning(first)))
      throw new Error(`a guest runs twice: in ${first.dir} and in ${second.dir}`);
  }
};
