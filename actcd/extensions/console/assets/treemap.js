// Divides a rectangle into tiles that are close to squares (Bruls, Huizing and van Wijk: Squarified Treemaps).

/** The worst ratio of sides among tiles with these areas, in a row along a side of this length. */
function worst(areas, length) {
  const thickness = areas.reduce((sum, area) => sum + area) / length;
  return Math.max(thickness ** 2 / Math.min(...areas), Math.max(...areas) / thickness ** 2);
}

/** Returns {x, y, width, height} for each of sizes, which are above 0 and mostly in descending order. */
export function tiles(sizes, width, height) {
  const total = sizes.reduce((sum, size) => sum + size, 0);
  const areas = sizes.map((size) => size / total * width * height);
  const found = [];
  let [x, y] = [0, 0];
  while (areas.length) {
    const isWide = width >= height;
    const length = isWide ? height : width;
    const row = [areas.shift()];
    while (areas.length && worst([...row, areas[0]], length) <= worst(row, length)) row.push(areas.shift());
    const thickness = row.reduce((sum, area) => sum + area) / length;
    let along = 0;
    for (const area of row) {
      const side = area / thickness;
      found.push(isWide ? { x, y: y + along, width: thickness, height: side } : { x: x + along, y, width: side, height: thickness });
      along += side;
    }
    if (isWide) [x, width] = [x + thickness, width - thickness];
    else [y, height] = [y + thickness, height - thickness];
  }
  return found;
}
