/**
 * How far a recovery of a host is. `begun`: nothing but a copy was made. `proven`: the new member's data lie ready and have served once. `clearing`: the
 * old data move aside. `cleared`: they did; the new ones move in. `done`. `undoing`: what came after moves aside. `returning`: the old data move back.
 * `undone`: they did; what stays is which generation was given out.
 */
export const RECOVERY_PHASES = [
  'begun',
  'proven',
  'clearing',
  'cleared',
  'done',
  'undoing',
  'returning',
  'undone',
] as const;
