/** How the lines of a chart are told apart: by their dashes as well as by their colour. The class gives the colour, in both themes. */
export type LineLook = { readonly className: string; readonly dash: readonly number[] };

const LOOKS: readonly LineLook[] = [
  { className: 'text-accent', dash: [] },
  { className: 'text-warning', dash: [6, 4] },
  { className: 'text-info', dash: [2, 3] },
  { className: 'text-ok', dash: [10, 3, 2, 3] },
  { className: 'text-critical', dash: [10, 5] },
  { className: 'text-soft', dash: [4, 2, 1, 2] },
  { className: 'text-ink', dash: [1, 4] },
];

/** The look of line number `index`; more lines than looks begin again. */
export const lineLook = (index: number): LineLook =>
  LOOKS[index % LOOKS.length] ?? { className: 'text-accent', dash: [] };
