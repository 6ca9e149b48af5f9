// Light and dark themes. The system's preference applies until the user chooses the other one.

const ITEM = "maroon.theme";
const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = () => (prefersDark.matches ? "dark" : "light");

function apply() {
  document.documentElement.dataset.theme = localStorage.getItem(ITEM) ?? systemTheme();
}

export function toggleTheme() {
  const theme = document.documentElement.dataset.theme === "dark" ? "light" : "dark";
  if (theme === systemTheme()) localStorage.removeItem(ITEM);
  else localStorage.setItem(ITEM, theme);
  apply();
}

export function startTheme() {
  prefersDark.addEventListener("change", apply);
  apply();
}
