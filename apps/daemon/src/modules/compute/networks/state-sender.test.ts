import { setImmediate } from 'node:timers/promises';
import { NetworkReportSchema } from '@quorate/core/compute/network-report';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished, vi } from 'vitest';
import { findNetworkProblems } from './health';
import { createStateSender } from './state-updates';

it('warns once and fails a health check while a connected node repeatedly does not receive its state', async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const warn = vi.fn();
  const call = vi.fn().mockRejectedValue(new Error('too large'));
  const clock = { sleep: () => new Promise(() => undefined) };
  const sender = createStateSender(
    { clock, logger: { ...silentLogger, warn }, signal: stop.signal, self: () => ({ name: 'replica' }) } as never,
    { call, connectedNodes: () => ['a'], onConnected: () => undefined } as never,
    () => ({ clusterId: 'id', generation: 1, revision: '1', nodeIndex: 1, peers: [], overlays: [], bridgeGroups: [] }),
  );
  const node = { name: 'a', isAlive: true, report: NetworkReportSchema.parse({ mode: 'kernel', identity: null }) };
  const send = async () => {
    sender.sendIfChanged('a');
    await setImmediate();
    return findNetworkProblems([{ ...node, sendError: sender.getError('a') }], []).NETWORK_SERVICE_FAILED;
  };
  const failed = [{ node: 'a', reason: 'failed to send the network state to the node: too large' }];
  expect([await send(), await send(), await send(), await send()]).toEqual([[], [], failed, failed]);
  expect(warn).toHaveBeenCalledOnce();
  call.mockResolvedValue({ isBaseKnown: true });
  expect(await send()).toEqual([]);
});
