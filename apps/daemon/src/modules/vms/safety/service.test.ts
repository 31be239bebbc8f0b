import type { PredictedVm } from '@quorate/core/safety/assess-safety';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createProjectFilter } from '../../../platform/rpc/project-scope';
import { createSafetyService } from './service';

const { signal } = new AbortController();

const setUp = (vmCount: number) => {
  const vms = Array.from({ length: vmCount }, (_, index): PredictedVm => {
    const project = index === 0 ? 'shop' : 'lab';
    const name = `vm${index}.${project}`;
    return { name, project, node: 'a', isRunning: true, ha: false, hasSharedDisks: false, outage: null };
  });
  const predictFailovers = vi.fn(async () => ({ nodes: [], vms, hasSharedPool: false }));
  const service = createSafetyService({ predictFailovers, readCoverage: async () => [] });
  const countVms = async (project: string, callSignal = signal) => {
    const request = { status: { members: [], links: [] }, projects: createProjectFilter([project], true) };
    return (await service.get(request, callSignal)).vms.total;
  };
  return { predictFailovers, countVms };
};

it("simulates a large cluster once for many members' requests, and again after a few seconds", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { predictFailovers, countVms } = setUp(200);
  const canceled = countVms('shop', AbortSignal.abort()).catch(() => 'canceled');
  expect(await Promise.all([canceled, countVms('shop'), countVms('lab')])).toEqual(['canceled', 1, 199]);
  await countVms('shop');
  expect(predictFailovers).toHaveBeenCalledTimes(1);
  vi.advanceTimersByTime(5_000);
  await countVms('shop');
  expect(predictFailovers).toHaveBeenCalledTimes(2);
});

it('reuses neither a failure nor the facts of a small cluster', async () => {
  const { predictFailovers, countVms } = setUp(2);
  predictFailovers.mockRejectedValueOnce(new Error('no quorum'));
  await expect(countVms('shop')).rejects.toThrow('no quorum');
  await countVms('shop');
  await countVms('shop');
  expect(predictFailovers).toHaveBeenCalledTimes(3);
});
