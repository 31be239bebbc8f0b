import { expect, it } from 'vitest';
import { getMuteTitle } from './describe-mute';

const ALERTS = [{ code: 'MEMBER_UNREACHABLE', subject: 'a', title: 'a is unreachable.' }];

it.each([
  ['MEMBER_UNREACHABLE', 'a', 'a is unreachable.'],
  ['MEMBER_UNREACHABLE', 'b', 'Member unreachable (b)'],
  ['MEMBER_UNREACHABLE', null, 'Member unreachable'],
  ['VM_HA_CAPACITY_LOW', null, 'VM HA capacity low'],
  ['ETCD_RESTARTING', null, 'etcd restarting'],
])('titles a mute of %s for %s "%s"', (code, subject, title) => {
  expect(getMuteTitle({ code, subject }, ALERTS)).toBe(title);
});
