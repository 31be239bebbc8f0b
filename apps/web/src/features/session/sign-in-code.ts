/**
 * Normalizes a 2FA code by removing the spaces that authenticator apps show between digits. Recovery codes keep their
 * dashes.
 */
export const toSignInCode = (text: string): string => text.replace(/\s+/g, '');
