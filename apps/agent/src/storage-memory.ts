import type { NodeFacts } from '@quorate/core/nodes/node';
import { cephCalls } from '@quorate/core/storage/ceph';
import { callHostService } from '@quorate/host/service/socket';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { AgentContext } from './context';

const POLL_EVERY_MS = 10_000;
const TIMEOUT_MS = 2_000;

/**
 * Polls the host service for the memory that the host's Ceph daemons need. The node reports this itself, so the
 * reservation does not depend on a record that a cluster restore could lose.
 *
 * @param serviceDir - The run directory of the host service, or null if the agent does not manage its host.
 * @returns A function that returns the fact for a heartbeat. Until the service has responded, the fact is absent, and
 *   the replicas keep the value that they have.
 */
export const watchStorageMemory = async (
  { clock, logger, signal }: Pick<AgentContext, 'clock' | 'logger' | 'signal'>,
  serviceDir: string | null,
): Promise<() => Pick<NodeFacts, 'storageMemoryBytes'>> => {
  let facts: Pick<NodeFacts, 'storageMemoryBytes'> = {};
  const poll = async (): Promise<void> => {
    const request = { name: 'readCephMembership', input: {} };
    // Ceph keeps running without the host service, so the last value stays valid. A health check reports the service.
    const output = await callHostService(serviceDir, request, withTimeout(signal, TIMEOUT_MS)).catch(() => null);
    if (output === null) return;
    const { membership } = cephCalls.readCephMembership.output.parse(output);
    facts = { storageMemoryBytes: membership?.reservedMemoryBytes ?? 0 };
  };
  if (serviceDir !== null) {
    // The first heartbeat should have the value. The loop logs an invalid response.
    await poll().catch(() => undefined);
    runLoop({ name: 'storage memory', everyMs: POLL_EVERY_MS, clock, logger, signal, run: poll });
  }
  return () => facts;
};
