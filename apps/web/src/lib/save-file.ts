// Starts browser downloads.

/** Makes the browser download a URL and save it under the given file name. */
export const downloadUrl = (name: string, url: string): void => {
  const link = document.createElement('a');
  link.href = url;
  link.download = name;
  link.click();
};

/** Makes the browser save a blob under the given file name. */
export const saveFile = (name: string, content: Blob): void => {
  const url = URL.createObjectURL(content);
  downloadUrl(name, url);
  // After a minute, the download holds its own reference to the blob.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
};
