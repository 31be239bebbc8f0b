const MOST = 100_000;

/** A limit as it is typed; empty: none. Pure. */
export const readLimit = (text: string): { readonly ok: true; readonly value: number | null } | { readonly ok: false; readonly problem: string } => {
  const typed = text.trim();
  if (typed === '') return { ok: true, value: null };
  const value = Number(typed);
  return /^\d+$/.test(typed) && value >= 1 && value <= MOST
    ? { ok: true, value }
    : { ok: false, problem: `Enter a whole number from 1 to ${MOST}, or leave the field empty.` };
};
