import { formatRoundTrip, formatSpan } from '../../lib/format';

/** Formats a duration, for example "820 ms", "12.3 s" or "4 min". */
export const formatElapsed = (ms: number): string => (ms < 60_000 ? formatRoundTrip(ms) : formatSpan(ms));
