/** Tests how the CLI waits for a start, a stop or an edit, against a simulated replica whose progress the tests control. */

import type { Vm, VmChange, VmChangeProgress } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { beforeAll, describe, expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run, getCluster } = useSimulatedReplica({ runsVms: true });
beforeAll(() => getCluster().createVm('web1'));

type Scenario = {
  /** Returns the response to each call of `vms.wait`. The first call has the number 0. */
  readonly onWait?: (call: number) => VmChangeProgress;
  /** Fields that replace those in the status of the VM `web1`. */
  readonly status?: Partial<Vm['status']>;
};

const APPLIED: VmChangeProgress = { state: 'applied', message: '', error: null };
const PENDING: VmChangeProgress = { state: 'pending', message: 'Waiting for the guest to shut down.', error: null };

const CONVERGED = { type: 'Converged', since: '2026-01-02T03:04:00.000Z' };
const TIMED_OUT = { ...CONVERGED, status: 'false', reason: 'ShutdownTimeout', message: 'no response' } as const;

const connect = async ({ onWait = () => APPLIED, status = {} }: Scenario) => {
  const { patch, patchEach } = getCluster();
  const change: VmChange = { name: 'web1', node: 'host-0', generation: 2, jobId: null };
  let calls = 0;
  for (const path of ['vms.start', 'vms.stop', 'vms.update'] as const) await patch(path, () => change);
  await patch('vms.wait', () => onWait(calls++));
  await patchEach('vms', (vm) => ({ ...vm, status: { ...vm.status, ...status } }));
  return (line: string, signal = new AbortController().signal) => run(line, { signal });
};

describe('waiting for a change', () => {
  it('prints each progress message once, and then the result', async () => {
    const quorate = await connect({ onWait: (call) => (call < 3 ? PENDING : APPLIED) });
    expect(await quorate('vm stop web1')).toMatchObject({
      status: 0,
      out: 'VM web1 is stopped.\n',
      err: 'Waiting for the guest to shut down.\n',
    });
  });

  it('prints only the change with --json', async () => {
    const quorate = await connect({ onWait: (call) => (call === 0 ? PENDING : APPLIED) });
    const { out, err } = await quorate('vm set web1 --cpus 2 --json');
    expect([JSON.parse(out), err]).toEqual([
      { name: 'web1', node: 'host-0', generation: expect.any(Number), jobId: null },
      '',
    ]);
  });

  it('exits with the code and the hint of a failed change, also after --no-wait', async () => {
    const error = { code: 'VM_SHUTDOWN_TIMEOUT', message: 'web1 did not shut down', hint: 'Power off the VM.' };
    const quorate = await connect({
      onWait: () => ({ state: 'failed', message: '', error }),
      status: { conditions: [TIMED_OUT] },
    });
    const failure = { status: 65, err: expect.stringMatching(/VM_SHUTDOWN_TIMEOUT: web1 did not.*Power off the VM/s) };
    expect(await quorate('vm stop web1')).toMatchObject(failure);
    expect(await quorate('vm stop web1 --no-wait')).toMatchObject({ status: 0, out: expect.stringMatching(/vm wait/) });
    expect(await quorate('vm wait web1')).toMatchObject(failure);
  });

  it('does not report success for a change that another request replaced', async () => {
    const quorate = await connect({ onWait: () => ({ ...APPLIED, state: 'superseded' }) });
    expect(await quorate('vm start web1')).toMatchObject({ status: 75, out: '' });
  });

  it('returns from "vm wait" immediately if the VM has no open change', async () => {
    const quorate = await connect({ onWait: () => ({ ...APPLIED, state: 'superseded' }) });
    expect(await quorate('vm wait web1')).toMatchObject({ status: 0, err: '' });
  });

  it('says that the change stays requested after Ctrl-C', async () => {
    const interrupt = new AbortController();
    const onWait = () => {
      interrupt.abort();
      return PENDING;
    };
    const { status, err } = await (await connect({ onWait }))('vm stop web1', interrupt.signal);
    expect(status).not.toBe(0);
    expect(err).toBe('Stopped waiting. The change to VM web1 stays requested.\n');
  });

  it('stops waiting for a node that does not respond, and says that the change stays requested', async () => {
    const quorate = await connect({ onWait: () => PENDING, status: { isStale: true } });
    expect((await quorate('vm stop web1')).err).toMatch(
      /^Host host-0 is not responding\. [^\n]*\nerror NODE_UNREACHABLE.*The change stays requested/s,
    );
  });

  it('keeps waiting while the cluster has no quorum', { tags: ['extended'] }, async () => {
    const onWait = (call: number) => {
      if (call < 2) throw new AppError('NO_QUORUM', { message: 'the cluster has no quorum' });
      return APPLIED;
    };
    expect(await (await connect({ onWait }))('vm stop web1')).toMatchObject({ status: 0 });
  });
});

describe('listing and showing VMs', () => {
  it('shows why a change failed', async () => {
    const quorate = await connect({ status: { conditions: [TIMED_OUT] } });
    expect((await quorate('vm list')).out).toMatch(/web1 +running \(shutdown timed out\).*\n {2}web1: no response\n$/s);
    expect((await quorate('vm show web1')).out).toMatch(/Failed change +no response \(ShutdownTimeout\)/);
  });

  it('shows a change that is in progress', async () => {
    const condition = { ...CONVERGED, status: 'unknown', reason: 'ShuttingDown', message: 'waiting' } as const;
    const quorate = await connect({ status: { conditions: [condition] } });
    expect((await quorate('vm list')).out).toMatch(/web1 +running \(shutting down\)/);
    expect((await quorate('vm show web1')).out).toMatch(/Requested change +waiting \(ShuttingDown\)/);
  });
});
