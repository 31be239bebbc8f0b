import { describe, expect, it } from 'vitest';
import { verifyWords } from './verify-words';

const intact = { ok: true, entries: 12, firstSeq: 3, lastSeq: 14, lastHash: 'a', problem: null };

describe('what a check of the audit log found', () => {
  it('is told in words', () => {
    expect(verifyWords(intact)).toMatchObject({
      tone: 'ok',
      title: 'The audit log is intact',
      text: expect.stringContaining('12 entries (3 to 14)'),
    });
    expect(verifyWords({ ...intact, entries: 1 }).text).toContain('1 entry (');
  });

  it('names the entry where it is broken, and what to do', () => {
    expect(verifyWords({ ...intact, ok: false, problem: { seq: 7, message: 'its hash does not fit' } })).toMatchObject({
      tone: 'critical',
      title: 'Audit log verification failed at entry 7',
      text: expect.stringContaining('its hash does not fit. Export'),
    });
  });

  it('is no praise for an empty log', () => {
    expect(verifyWords({ ...intact, entries: 0, firstSeq: null, lastSeq: null, lastHash: null }).tone).toBe('info');
  });
});
