import { describe, expect, it } from 'vitest';
import { untilAborted } from './abort';
import { createOutwardGate } from './outward-gate';

const { signal } = new AbortController();

describe('the gate', () => {
  it('is closed until it is known to be open: what waits there begins then', async () => {
    const gate = createOutwardGate();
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

  it('ends what is under way when it closes, and lets it begin again', async () => {
    const gate = createOutwardGate();
    gate.set(true);
    let begin: () => void = () => undefined;
    const begun = new Promise<void>((resolve) => {
      begin = resolve;
    });
    const under = gate.during(signal, async (pass) => {
      begin();
      await untilAborted(pass);
      throw pass.reason;
    });
    under.catch(() => undefined);
    await begun;
    gate.set(false);
    await expect(under).rejects.toMatchObject({ code: 'CLONE_SUSPENDED' });
    gate.set(true);
    expect(await gate.during(signal, async (pass) => pass.aborted)).toBe(false);
  });

  it('ends with the signal of who asks, before it opens and afterwards', async () => {
    const gate = createOutwardGate();
    const stopping = new AbortController();
    const waiting = gate.during(stopping.signal, async () => 'never');
    stopping.abort(new Error('stopping'));
    await expect(waiting).rejects.toThrow('stopping');
    await expect(gate.opened(stopping.signal)).rejects.toThrow('stopping');
  });
});
