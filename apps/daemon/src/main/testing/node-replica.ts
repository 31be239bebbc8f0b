import { type Job, JobSchema } from '@quorate/core/api/jobs';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { EventSchema } from '@quorate/core/events/event';
import { isJobOver } from '@quorate/core/jobs/phase';
import { expect, vi } from 'vitest';
import { z } from 'zod';
import type { LocalReplica } from './local-replica';

export const PATIENT = { timeout: 60_000, interval: 50 };

/** What tests ask of a replica that has nodes. */
export const askingOf = (replica: () => LocalReplica) => {
  const tell = (procedure: string, input: object) => replica().call('mutation', procedure, input);
  const ask = async <S extends z.ZodType>(schema: S, procedure: string, input?: object) =>
    schema.parse(await replica().call('query', procedure, input));
  /** The job of a mutation, when it is over. */
  const job = async (procedure: string, input: object): Promise<Job> => {
    const { jobId: id } = z.object({ jobId: z.string() }).parse(await tell(procedure, input));
    return vi.waitUntil(async () => {
      const now = await ask(JobSchema, 'jobs.show', { id });
      return isJobOver(now.phase) && now;
    }, PATIENT);
  };
  return {
    ask,
    tell,
    job,
    /** Its result. */
    done: async (procedure: string, input: object): Promise<Job['result']> => {
      const { phase, error, result } = await job(procedure, input);
      expect({ phase, error }).toMatchObject({ phase: 'succeeded' });
      return result;
    },
    untilReady: (count: number) =>
      vi.waitFor(
        async () =>
          expect(
            (await ask(ListNodesOutputSchema, 'nodes.list')).nodes.filter(({ state }) => state === 'ready'),
          ).toHaveLength(count),
        PATIENT,
      ),
    /** Oldest first. */
    eventsOf: async (subject: string) =>
      (await ask(z.object({ events: z.array(EventSchema) }), 'events.list', { subject })).events
        .map(({ type }) => type)
        .toReversed(),
  };
};
