import type { QuorateEvent } from '@quorate/core/events/event';
import { expect, it } from 'vitest';
import { holdBack, mergeLogs, readLogFilter, toEventItem } from './log-query';

const toItems = (...times: string[]) => times.map((at) => toEventItem({ id: at, at } as QuorateEvent));

it.each([
  ['', true, ''],
  ['q=web', true, ''],
  ['actor=ada', true, 'requests'],
  ['subject=web', true, 'events'],
  ['only=requests', false, 'events'],
])('chooses the logs for "%s" (access to the audit log: %s)', (query, canReadAudit, only) => {
  expect(readLogFilter(new URLSearchParams(query), canReadAudit).only).toBe(only);
});

it('merges two logs only as far as both are loaded', () => {
  const complete = { items: toItems('8', '5', '1'), hasMore: false };
  const merge = (hasMore: boolean) => mergeLogs([complete, { items: toItems('9', '4'), hasMore }]).map(({ at }) => at);
  expect(merge(true)).toEqual(['9', '8', '5', '4']);
  expect(merge(false)).toEqual(['9', '8', '5', '4', '1']);
});

it('holds back the items that arrive after a pause', () => {
  expect(holdBack(toItems('3', '2', '1'), '2')).toEqual({ shown: toItems('2', '1'), waiting: 1 });
  expect(holdBack(toItems('3'), null).waiting).toBe(0);
});
