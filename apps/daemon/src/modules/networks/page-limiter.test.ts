import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { describe, expect, it } from 'vitest';
import { createPageLimiter, MAX_PAGES_IN_TRANSIT, PAGE_SLOT_MS } from './page-limiter';

/** Queues more pages than there are slots. `sent` has a function for each page in transit, which ends its call. */
const queuePages = async () => {
  const clock = createFakeClock();
  const limit = createPageLimiter(clock);
  const sent: { readonly resolve: (value: string) => void; readonly reject: (error: Error) => void }[] = [];
  const results = Array.from({ length: 3 * MAX_PAGES_IN_TRANSIT }, () =>
    limit(() => new Promise<string>((resolve, reject) => sent.push({ resolve, reject }))).catch(() => 'failed'),
  );
  await clock.advance(0);
  return { clock, sent, results };
};

describe('createPageLimiter', () => {
  it('sends the next page when a call succeeds or fails', async () => {
    const { clock, sent, results } = await queuePages();
    expect(sent).toHaveLength(MAX_PAGES_IN_TRANSIT);
    sent[0]?.resolve('received');
    sent[1]?.reject(new Error('disconnected'));
    expect(await Promise.all(results.slice(0, 2))).toEqual(['received', 'failed']);
    await clock.advance(0);
    expect(sent).toHaveLength(MAX_PAGES_IN_TRANSIT + 2);
  });

  it('frees the slot of a node that does not respond, and does not free it again after a late response', async () => {
    const { clock, sent, results } = await queuePages();
    await clock.advance(PAGE_SLOT_MS);
    expect(sent).toHaveLength(2 * MAX_PAGES_IN_TRANSIT);
    sent[0]?.resolve('late');
    expect(await results[0]).toBe('late');
    await clock.advance(0);
    expect(sent).toHaveLength(2 * MAX_PAGES_IN_TRANSIT);
  });
});
