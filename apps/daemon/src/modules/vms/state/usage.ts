/**
 * Keeps the latest usage sample of each VM in this replica's memory. Samples are fetched from a node only while a
 * client is interested in its VMs, and they are never written to etcd.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import { type LatestVmSample, vmCalls } from '@quorate/core/vms/vm-calls';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { VmRecord } from '../../resources/definitions/vm';

type UsageDeps = Pick<ServiceContext, 'clock' | 'signal'> & {
  readonly links: Pick<NodeLinks, 'call' | 'statusTimeoutMs'>;
};
type NodeSamples = { readonly fetchedAtMs: number; readonly byId: ReadonlyMap<string, LatestVmSample> };

/** An agent takes a sample every 10 seconds, so more frequent requests would return the same values. */
const USAGE_INTERVAL_MS = 10_000;
/** Older samples no longer describe the VM, and are not shown. */
const MAX_SAMPLE_AGE_MS = 60_000;

export const createUsageCache = ({ clock, links, signal }: UsageDeps) => {
  const samples = new Map<string, NodeSamples>();
  const requestedAtMs = new Map<string, number>();
  /** The nodes whose last request failed or is still unanswered. No caller waits for them. */
  const silent = new Set<string>();

  const fetchSamples = async (node: string): Promise<void> => {
    requestedAtMs.set(node, clock.monotonic());
    silent.add(node);
    const callOptions = { signal: withTimeout(signal, links.statusTimeoutMs(node)) };
    const response = await links.call({ node, call: vmCalls.counters }, {}, callOptions).catch(() => null);
    if (response === null) return;
    silent.delete(node);
    samples.set(node, { fetchedAtMs: clock.monotonic(), byId: new Map(response.vms.map((vm) => [vm.id, vm])) });
  };
  const getSamples = (node: string): NodeSamples | undefined => {
    const found = samples.get(node);
    if (found === undefined || clock.monotonic() - found.fetchedAtMs <= MAX_SAMPLE_AGE_MS) return found;
    samples.delete(node);
    return undefined;
  };

  return {
    /** Returns a VM's latest sample, or undefined if there is no recent one. */
    get: ({ node, spec }: VmRecord): LatestVmSample | undefined => getSamples(node)?.byId.get(spec.id),
    /**
     * Requests new samples from the nodes whose last request is older than `maxAgeMs`, and waits up to `waitMs` for the
     * responses. Later responses are kept for the next caller. Never rejects.
     */
    update: async (nodes: Iterable<string>, { waitMs, maxAgeMs = USAGE_INTERVAL_MS }: UpdateOptions): Promise<void> => {
      const awaited: Promise<void>[] = [];
      for (const node of nodes) {
        if (clock.monotonic() - (requestedAtMs.get(node) ?? Number.NEGATIVE_INFINITY) < maxAgeMs) continue;
        const wasSilent = silent.has(node);
        const request = fetchSamples(node);
        if (!wasSilent) awaited.push(request);
      }
      if (awaited.length > 0) await raceAbort(Promise.all(awaited), withTimeout(signal, waitMs)).catch(() => undefined);
    },
  };
};
type UpdateOptions = { readonly waitMs: number; readonly maxAgeMs?: number };
export type UsageCache = ReturnType<typeof createUsageCache>;
