import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { COMMIT_POINTS, canRetryJob } from './commit-points';

const GUIDE = new URL('../../../../docs/guides/tasks.md', import.meta.url);

describe('commit points', () => {
  it('are in the tables of the guide for every built-in kind', () => {
    const rows = readFileSync(GUIDE, 'utf8').match(/^\|.*/gm) ?? [];
    expect(Object.keys(COMMIT_POINTS).filter((kind) => !rows.some((row) => row.includes(`\`${kind}\``)))).toEqual([]);
  });

  it('forbid the retry of a job whose request was undone', () => {
    expect(canRetryJob({ kind: 'vm.create', phase: 'cancelled' })).toBe(false);
    expect(canRetryJob({ kind: 'vm.create', phase: 'failed' })).toBe(true);
    expect(canRetryJob({ kind: 'http.request', phase: 'cancelled' })).toBe(true);
  });
});
