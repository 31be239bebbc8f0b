import { describe, expect, it } from 'vitest';
import { newestFirst } from '../authentication/ordered-table';
import { paginate } from './describe';

describe('paginate', () => {
  const rows = [6, 4, 5, 2, 3, 0, 1].map((index) => ({
    id: `r${index}`,
    createdAtMs: 1_750_000_000_000 + Math.floor(index / 2),
  }));

  it('returns each record once, newest first, including records with the same timestamp', () => {
    const seen: string[] = [];
    let cursor: string | undefined;
    for (let pages = 0; pages < 4; pages += 1) {
      const page = paginate(rows, { limit: 2, cursor }, newestFirst);
      seen.push(...page.rows.map(({ id }) => id));
      cursor = page.nextCursor ?? undefined;
    }
    expect(seen).toEqual(['r6', 'r4', 'r5', 'r2', 'r3', 'r0', 'r1']);
    expect(cursor).toBeUndefined();
  });

  it('continues after a cursor whose record was deleted', () => {
    const first = paginate(rows, { limit: 3 }, newestFirst);
    const rest = rows.filter((row) => !first.rows.includes(row));
    expect(paginate(rest, { limit: 9, cursor: first.nextCursor ?? '' }, newestFirst).rows).toHaveLength(4);
  });

  it('rejects a malformed cursor with INVALID_INPUT', () => {
    for (const cursor of ['garbage', '', '123', '9'.repeat(13), `${'9'.repeat(13)}.`, `${'9'.repeat(13)}.r0 `, '<b>']) {
      expect(() => paginate(rows, { limit: 2, cursor }, newestFirst)).toThrow(
        expect.objectContaining({ code: 'INVALID_INPUT' }),
      );
    }
  });
});
