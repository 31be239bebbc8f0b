import { keepPreviousData } from '@tanstack/react-query';
import { useMemo } from 'react';
import { ABORT_ON_UNMOUNT, LIVE_SLOW } from '../../lib/query-options';
import { useQueryParams } from '../../lib/use-query-params';
import { type Period, type Preset, parsePeriod, toPeriodParams } from './period';

/** The options of a query for a period. The previous charts stay visible while another period loads. */
export const PERIOD_QUERY = {
  ...ABORT_ON_UNMOUNT,
  ...LIVE_SLOW,
  placeholderData: keepPreviousData,
} as const;

export type PeriodState = { readonly period: Period; readonly setPeriod: (period: Period) => void };

/** Returns the period in the page's URL, which all history charts of the page therefore share. */
export const usePeriod = (fallback: Preset = 'hour'): PeriodState => {
  const [query, updateQuery] = useQueryParams();
  const period = useMemo(() => parsePeriod(query, fallback), [query, fallback]);
  return { period, setPeriod: (next) => updateQuery({ range: null, from: null, to: null, ...toPeriodParams(next) }) };
};
