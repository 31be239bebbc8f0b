import { describe, expect, it } from 'vitest';
import { untilAborted } from './abort';
import { createExternalGate } from './external-gate';

const { signal } = new AbortController();

describe('createExternalGate', () => {
  it('starts closed, and runs waiting work when it opens', async () => {
    const gate = createExternalGate();
    const done: string[] = [];
    const waiting = gate.during(signal, async () => done.push('sent'));
    expect([gate.isOpen(), done]).toEqual([false, []]);
    expect(() => gate.pass(signal)).toThrow(expect.objectContaining({ code: 'STARTING' }));
    gate.set(false);
    expect(() => gate.pass(signal)).toThrow(expect.objectContaining({ code: 'CLONE_SUSPENDED' }));
    gate.set(true);
    await waiting;
    expect([gate.isOpen(), done]).toEqual([true, ['sent']]);
    expect(gate.pass(signal)).toBe(signal);
  });

  it('aborts running work when it closes, and allows new work after it reopens', async () => {
    const gate = createExternalGate();
    gate.set(true);
    let markStarted: () => void = () => undefined;
    const started = new Promise<void>((resolve) => {
      markStarted = resolve;
    });
    const running = gate.during(signal, async (pass) => {
      markStarted();
      await untilAborted(pass);
      throw pass.reason;
    });
    running.catch(() => undefined);
    await started;
    gate.set(false);
    await expect(running).rejects.toMatchObject({ code: 'CLONE_SUSPENDED' });
    gate.set(true);
    expect(await gate.during(signal, async (pass) => pass.aborted)).toBe(false);
  });

  it('stops waiting when the signal of the caller aborts', async () => {
    const gate = createExternalGate();
    const stopping = new AbortController();
    const waiting = gate.during(stopping.signal, async () => 'never');
    stopping.abort(new Error('stopping'));
    await expect(waiting).rejects.toThrow('stopping');
    await expect(gate.opened(stopping.signal)).rejects.toThrow('stopping');
  });
});
