import { describe, expect, it } from 'vitest';
import { summarizeChart, tabulate } from './chart-series';
import { buildHistoryCharts, VM_CHARTS } from './history-series';

describe('buildHistoryCharts', () => {
  const series = { cpuPercent: { average: [20, null, 30], maximum: [95, null, 40] } };
  const history = { offReason: null, from: '1970-01-01T00:01:00Z', stepSeconds: 60, count: 3, series };
  const [cpu, wait] = buildHistoryCharts(VM_CHARTS, history);
  const formatTime = (seconds: number) => `${seconds} s`;

  it('keeps gaps, and reports the highest sample instead of the highest average', () => {
    expect(cpu && summarizeChart(cpu, formatTime)).toBe('Usage: average 25%, maximum 95% at 60 s. The data has 1 gap.');
    expect(cpu && tabulate(cpu, 3).map(({ values }) => values)).toEqual([[40], [null], [95]]);
  });

  it('shows no zeros for a metric that was not measured', () =>
    expect(wait?.lines[0]?.values).toEqual([null, null, null]));

  it('labels the points as averages of their step', () => {
    const [chart] = buildHistoryCharts(VM_CHARTS, { ...history, stepSeconds: 1_800 });
    expect(chart?.pointLabel).toBe('30 min average');
  });

  const summarize = (id: string, average: (number | null)[]) => {
    const input = { ...history, count: average.length, series: { [id]: { average, maximum: average } } };
    const chart = buildHistoryCharts(VM_CHARTS, input).find(({ lines }) => lines[0]?.key === id);
    return chart && summarizeChart(chart, formatTime);
  };

  it('reports no gap before the first value, for the last minutes, or for an idle disk', () => {
    expect(summarize('cpuPercent', [null, null, 1, 1, null, null])).not.toContain('gap');
    expect(summarize('diskLatencyMs', [1, null, 1])).not.toContain('gap');
  });

  it('reports a gap if the values ended long ago', () => {
    expect(summarize('cpuPercent', [1, null, null, null, null, null])).toContain('1 gap');
  });
});
