// The color theme preference.

import { useEffect } from 'react';
import { createPreference, usePreference } from './preference';

export const THEMES = ['system', 'light', 'dark'] as const;
export type Theme = (typeof THEMES)[number];

/** `public/early.js` reads the same storage key before the first paint. */
export const themePreference = createPreference<Theme>({ key: 'quorate.theme', values: THEMES, fallback: 'system' });

/** Returns the selected theme and applies it to the document, including when another tab changes it. */
export const useTheme = (): Theme => {
  const theme = usePreference(themePreference);
  useEffect(() => {
    // Read the preference directly, because the first render after hydration only has the fallback.
    const chosen = themePreference.read();
    if (chosen === 'system') delete document.documentElement.dataset.theme;
    else document.documentElement.dataset.theme = chosen;
  });
  return theme;
};
