import type { QuorateEvent } from '@quorate/core/events/event';
import { expect, it } from 'vitest';
import { createNewestEvent } from './newest-event';
import type { EventBatch } from './store';

const event = (id: string): QuorateEvent => ({
  v: 1,
  id,
  type: 'token.created',
  event_src_id: 'n1',
  subjectId: null,
  project: null,
  at: '2026-01-02T03:04:05.000Z',
  subject: 't',
  detail: '',
});

it('tracks the newest stored event, and then the last written event regardless of its timestamp', async () => {
  const stop = new AbortController();
  const observedIds: (string | null)[] = [];
  const newest = createNewestEvent({
    page: async () => ({ events: [event('0b'), event('0a')], more: false, revision: 7n }),
    follow: async function* (): AsyncGenerator<EventBatch> {
      yield { events: [event('0c')], revision: 8n };
      yield { events: [event('0a')], revision: 9n };
      stop.abort();
    },
  });
  expect(newest.id()).toBeNull();
  await newest.follow(() => observedIds.push(newest.id()), stop.signal);
  expect(observedIds).toEqual(['0b', '0c', '0a']);
});
