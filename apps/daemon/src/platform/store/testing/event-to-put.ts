import type { QuorateEvent } from '@quorate/core/events/event';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import { createEventId } from '@quorate/kit/ids';
import { NOON_MS } from '../../../modules/cluster/join/testing/join-fixtures';
import { createEventsStore } from '../../events/store';

/**
 * Creates a test version of `events.toPut`, for code that writes an event in its own transaction. The events have a
 * fixed time and the source "n1".
 */
export const createEventToPut = (etcd: EtcdClient) => {
  const store = createEventsStore(etcd);
  return (event: Pick<QuorateEvent, 'type' | 'subject' | 'detail'>): Promise<Op> =>
    store.toPut({
      v: 1,
      id: createEventId(NOON_MS),
      event_src_id: 'n1',
      subjectId: null,
      project: null,
      at: new Date(NOON_MS).toISOString(),
      ...event,
    });
};
