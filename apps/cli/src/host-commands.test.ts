// Tests `quorate host list` against the daemon's admin socket with a fake service.

import { fakeHostServices } from '@quorate/daemon/api/testing/fake-hosts';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';

const daemon = useFakeDaemon();

it.each([
  [{ purpose: 'change of replicated storage', isJob: true }, 'To see its progress, run "quorate job show id1".'],
  [{ purpose: 'update of 3 hosts' }, 'If an update has failed, "quorate host status" shows why.'],
])('says how to follow the holder of the host lock: %o', async (holder, advice) => {
  const lock = { id: 'id1', by: 'ada', since: '2026-01-01T00:00:00.000Z', ...holder };
  daemon.fake = fakeServices({ hosts: { ...fakeHostServices().hosts, list: async () => ({ items: [], lock }) } });
  expect((await daemon.run(['host', 'list'])).out).toContain(`has not ended. ${advice}\n`);
});
