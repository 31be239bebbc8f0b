import { expect, it } from 'vitest';
import { addSample, createSummary, parseSummary, readSummary } from './metric-summary';

it('averages each metric over its own samples, and keeps a negative maximum', () => {
  const summary = createSummary(3);
  addSample(summary, [1, null, -5]);
  addSample(summary, [3, 8, -7]);
  expect(readSummary(summary, 4)).toEqual([
    { samples: 2, average: 2, maximum: 3 },
    { samples: 1, average: 8, maximum: 8 },
    { samples: 2, average: -6, maximum: -5 },
    null,
  ]);
});

it('drops the invalid values of an untrusted summary, and limits its weight', () => {
  const summary = createSummary(3);
  addSample(summary, [1, 1, 1]);
  summary.writeUInt16LE(60_000, 0);
  summary.writeFloatLE(Number.NaN, 12);
  summary.writeFloatLE(Number.POSITIVE_INFINITY, 26);
  expect(readSummary(parseSummary(summary.toString('base64'), 6), 3)).toEqual([
    { samples: 6, average: 1, maximum: 1 },
    null,
    null,
  ]);
});
