/**
 * Replaces control and format characters, including newlines, with spaces. Names and details come from other hosts, so
 * they must not be able to send escape sequences to the terminal.
 */
export const sanitizeLine = (text: string): string => text.replaceAll(/[\p{Cc}\p{Cf}]/gu, ' ');
