import { describe, expect, it } from 'vitest';
import { newestFirst } from '../authentication/ordered-table';
import { pageOf } from './describe';

describe('pages', () => {
  const rows = [6, 4, 5, 2, 3, 0, 1].map((at) => ({
    id: `r${at}`,
    createdAtMs: 1_750_000_000_000 + Math.floor(at / 2),
  }));

  it('show each row once, the newest first, also those of one moment', () => {
    const seen: string[] = [];
    let cursor: string | undefined;
    for (let pages = 0; pages < 4; pages += 1) {
      const page = pageOf(rows, { limit: 2, cursor }, newestFirst);
      seen.push(...page.rows.map(({ id }) => id));
      cursor = page.nextCursor ?? undefined;
    }
    expect(seen).toEqual(['r6', 'r4', 'r5', 'r2', 'r3', 'r0', 'r1']);
    expect(cursor).toBeUndefined();
  });

  it('go on behind a row that is gone meanwhile', () => {
    const first = pageOf(rows, { limit: 3 }, newestFirst);
    const rest = rows.filter((row) => !first.rows.includes(row));
    expect(pageOf(rest, { limit: 9, cursor: first.nextCursor ?? '' }, newestFirst).rows).toHaveLength(4);
  });

  it('refuse a cursor that no page of such a list ever gave, and say so', () => {
    for (const cursor of ['garbage', '', '123', '9'.repeat(13), `${'9'.repeat(13)}.`, `${'9'.repeat(13)}.r0 `, '<b>']) {
      expect(() => pageOf(rows, { limit: 2, cursor }, newestFirst)).toThrow(
        expect.objectContaining({ code: 'INVALID_INPUT' }),
      );
    }
  });
});
