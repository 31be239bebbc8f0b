import { describe, expect, it } from 'vitest';
import { describeVerification } from './describe-verification';

const chain = { ok: true, entries: 12, firstSeq: 3, lastSeq: 14, lastHash: 'a', problem: null };
const intact = { ...chain, chains: [{ ...chain, class: 'security' as const }] };

describe('describeVerification', () => {
  it('describes an intact log', () => {
    expect(describeVerification(intact)).toMatchObject({
      tone: 'ok',
      title: 'The audit log is intact',
      text: expect.stringContaining('12 entries (3 to 14)'),
    });
    expect(describeVerification({ ...intact, entries: 1 }).text).toContain('1 entry (');
  });

  it('names the first invalid entry and suggests an export', () => {
    expect(
      describeVerification({ ...intact, ok: false, problem: { seq: 7, message: 'its hash does not fit' } }),
    ).toMatchObject({
      tone: 'critical',
      title: 'Audit log verification failed at entry 7',
      text: expect.stringContaining('its hash does not fit. Export'),
    });
  });

  it('does not report an empty log as a success', () => {
    expect(describeVerification({ ...intact, entries: 0, firstSeq: null, lastSeq: null, lastHash: null }).tone).toBe(
      'info',
    );
  });
});
