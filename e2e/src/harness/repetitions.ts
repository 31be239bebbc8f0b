/**
 * Returns how often a drill repeats its faults. `npm run test:release` runs every file that calls this function with the
 * `long` count, to find rare races. All other runs use `short`, which must still inject each kind of fault.
 */
export const repetitions = (short: number, long: number): number =>
  process.env['TEST_REPETITIONS'] === 'long' ? long : short;
