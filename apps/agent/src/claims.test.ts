import { claimRequests, claimTimes } from '@quorate/core/vms/claims';
import type { VmSpec } from '@quorate/core/vms/vm';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import type { Launcher } from '@quorate/qemu/launcher';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openClaimFiles } from './claim-files';
import { createClaimService } from './claims';
import { linkInMemory } from './testing/link-in-memory';
import * as watchdog from './watchdog';

it('counts the deadline from the request, so that a late response does not let a VM outlive its lease', async () => {
  const { context, links, close } = linkInMemory({ clock: createFakeClock() });
  onTestFinished(async () => {
    await close();
    vi.restoreAllMocks();
  });
  let nowMs = 1_000;
  let requestedAtMs = 0;
  vi.spyOn(watchdog, 'sinceBootMs').mockImplementation(() => nowMs);
  vi.spyOn(watchdog, 'startWatchdog').mockResolvedValue({ pid: 1, startTime: 'never' });
  links.handle(claimRequests.hold, async () => {
    requestedAtMs = nowMs;
    nowMs += 6_000;
    return { ttlSeconds: 30 };
  });
  const spec = { id: '00000000-0000-0000-0000-000000000001', name: 'db' } as VmSpec;
  const run = { pid: 1, startTime: 'never', name: 'run', dir: context.dir };
  await createClaimService(context, {} as Launcher).hold(spec, run, context.signal);
  const stored = openClaimFiles(context.dir).read(spec.id);
  expect(stored?.deadlineMs).toBe(requestedAtMs + claimTimes({ ttlSeconds: 30 }).holdsMs);
});
