/**
 * The style of a chart line. Lines differ in their dash pattern as well as in color. The CSS class provides the color
 * in both the light and the dark theme.
 */
export type LineStyle = { readonly className: string; readonly dash: readonly number[] };

const LINE_STYLES: readonly LineStyle[] = [
  { className: 'text-accent', dash: [] },
  { className: 'text-warning', dash: [6, 4] },
  { className: 'text-info', dash: [2, 3] },
  { className: 'text-ok', dash: [10, 3, 2, 3] },
  { className: 'text-critical', dash: [10, 5] },
  { className: 'text-soft', dash: [4, 2, 1, 2] },
  { className: 'text-ink', dash: [1, 4] },
];

/** Returns the style of the line at `index`. The styles repeat if there are more lines than styles. */
export const getLineStyle = (index: number): LineStyle =>
  LINE_STYLES[index % LINE_STYLES.length] ?? { className: 'text-accent', dash: [] };
