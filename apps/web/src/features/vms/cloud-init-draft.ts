/** The form values for user data and network configuration, which the Create VM page and a dialog share. */

export type CloudInitFilesDraft = {
  readonly userData: string;
  readonly networkConfig: string;
  readonly allowInvalid: boolean;
};
export const EMPTY_CLOUD_INIT_FILES: CloudInitFilesDraft = { userData: '', networkConfig: '', allowInvalid: false };

/** Converts the form values to request fields. Empty values are left out, and the others are not trimmed. */
export const toCloudInitFiles = ({ userData, networkConfig, allowInvalid }: CloudInitFilesDraft) => ({
  ...(userData.trim() !== '' && { userData }),
  ...(networkConfig.trim() !== '' && { networkConfig }),
  ...(allowInvalid && { allowInvalid }),
});

/** Converts the text of a key field to `sshKeys`. The text stays whole, so that its format can be recognized. */
export const toSshKeys = (text: string): string[] => (text.trim() === '' ? [] : [text.trim()]);
